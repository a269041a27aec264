package hosts

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/site"
)

// TestFoundersFromAReplacement: a catalog may have stored the lost host beside its successor.
func TestFoundersFromAReplacement(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		f := startJoined(t)
		founders := append(f.member(0, 1).Membership().Nodes, engine.Node{ID: 9, Address: f.listen[2], Leaving: true})
		f.open(2, founders, 0, 1, 2)
		f.awaitVoters(2, 0, 1, 2)
	})
}

// TestFoundersWithoutIncarnations start without a host, but don't form a group again whose import
// another host has yet to open.
func TestFoundersWithoutIncarnations(t *testing.T) {
	testbed.Virtually(t, testFoundersWithoutIncarnations)
}

func testFoundersWithoutIncarnations(t *testing.T) {
	f := &joined{t: t, ctx: t.Context(), dir: t.TempDir(), site: site.New(t, testbed.Nearby), listen: loopback.Addresses(t, 3)}
	var founders []engine.Node
	for i, address := range f.listen {
		founders = append(founders, engine.Node{ID: engine.NodeID(i + 1), Address: address})
	}
	var logged testbed.LogLines
	config := func(i int) engine.Config {
		return engine.Config{
			NodeID: founders[i].ID, ClusterID: "fleet", Dir: filepath.Join(f.dir, fmt.Sprint(i)), Listen: f.listen[i], Join: f.listen,
			SegmentBytes: 64 << 10, Logger: slog.New(slog.NewTextHandler(&logged, nil)),
		}
	}
	start := func(i int) {
		host, err := testbed.OpenHostOn(f.site.Machine(founders[i].ID), config(i))
		f.must(err)
		t.Cleanup(func() { _ = host.Close() })
		f.hosts[i] = host
	}
	var states [3]*testbed.Register
	open := func(i int) {
		var sm engine.StateMachine
		sm, states[i] = testbed.KeptMachine(0)
		_, err := f.hosts[i].Open(2, engine.GroupConfig{Founders: founders}, sm)
		f.must(err)
	}
	for i := range 2 {
		start(i)
		open(i)
	}
	f.must(testbed.Err(f.member(0, 2).WaitLeader(f.ctx)))
	f.must(testbed.Err(f.member(0, 2).Submit(f.ctx, engine.Proposal{Data: []byte("precious"), Forward: true})))
	f.open(3, founders, 0)
	if n := logged.Count("a founder has no incarnation"); n != 2 {
		t.Errorf("%d warnings, want one from each of the two hosts", n)
	}
	export := t.TempDir()
	f.must(testbed.Err(f.member(0, 2).Export(f.ctx, export)))
	f.stop(0)
	f.stop(1)
	f.must(os.RemoveAll(f.dir))

	f.must(engine.Import(config(0), export, engine.NewMembership(founders...)))
	for i := range f.hosts {
		start(i)
	}
	open(1)
	open(2)
	f.awaitReason(1, 2, "node 1, which seems to have the group")
	f.awaitReason(2, 2, "node 1, which seems to have the group")
	open(0)
	testbed.Until(t, "all hosts to have the imported state", func() bool {
		return states[0].Holds("precious") && states[1].Holds("precious") && states[2].Holds("precious")
	})
}
