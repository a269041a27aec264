package crash

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// TestLeaderThatCannotReadItsLog: a leader that can't read the entries that a follower needs keeps
// running, since it has applied them, and the follower catches up all the same.
func TestLeaderThatCannotReadItsLog(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		network, b := netio.NewNetwork(), newAnswerLog()
		var s seats
		var unreadable [3]atomic.Bool
		var disks [3]*vfstest.Fault
		machines := make([]*machine, 3)
		open := func(i int) {
			id := codec.NodeID(i + 1)
			log, err := wal.OpenSimulation(memConfig(id), wal.Simulation{FS: disks[i], Random: rand.NewChaCha8([32]byte{byte(i)})})
			if err != nil {
				t.Fatal(err)
			}
			cfg := nodeConfig(id, 1)
			cfg.Log, cfg.Transport = simLog{log}, network.Transport(id, clusterID, log.Incarnation())
			machines[i] = newMachine()
			n, err := engine.Open(cfg, machines[i])
			if err != nil {
				t.Fatal(err)
			}
			s[i].Store(n)
		}
		var members []codec.Node
		for i := range disks {
			disks[i] = vfstest.NewFault(vfs.NewMem())
			disks[i].InjectIf(vfstest.OpRead, unreadable[i].Load, vfstest.Fail, syscall.EIO)
			open(i)
			members = append(members, codec.Node{ID: codec.NodeID(i + 1), Address: s[i].Load().Addr()})
		}
		if err := s[0].Load().Initialize(ctx, codec.NewMembership(codec.SeveralLeadersPerTerm, members...)); err != nil {
			t.Fatal(err)
		}
		leader, err := s.leader(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		at := int(leader.NodeID()) - 1
		away := (at + 1) % 3
		if err := s[away].Load().Close(); err != nil {
			t.Fatal(err)
		}
		large := make([]byte, 4<<10)
		var last codec.Index
		for serial := uint64(1); serial <= 60; serial++ { // four times what stays in memory
			id := identity{1, serial}
			put := appendIdentity(nil, id)
			put = append(put, large...)
			put = append(put, 0, 0, 0, 0)
			result, err := leader.Propose(ctx, sealPut(put))
			if err != nil {
				t.Fatal(err)
			}
			b.acked(id, result.LogID)
			last = result.LogID.Index
		}
		unreadable[at].Store(true)
		open(away)
		caughtUp := engine.When("the entries that it missed", func(m engine.Metrics) bool { return m.Applied >= last })
		if _, err := s[away].Load().Wait(ctx, caughtUp); err != nil {
			t.Errorf("the follower: %v", err)
		}
		select {
		case <-leader.Done():
			t.Errorf("the leader has stopped: %v", leader.Err())
		default:
		}
		unreadable[at].Store(false)
		if err := errors.Join(finish(ctx, &s, machines, b, 2), s.close()); err != nil {
			t.Error(err)
		}
	})
}
