package hosts

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// TestFailureOfAHostsLog ends the host and all of its groups with the same error.
func TestFailureOfAHostsLog(t *testing.T) {
	t.Parallel()
	for _, open := range []int{0, 1, 5} {
		t.Run(fmt.Sprint(open, " groups"), func(t *testing.T) {
			t.Parallel()
			var broken atomic.Bool
			disk := vfstest.NewFault(vfs.NewMem())
			disk.InjectIf(vfstest.OpSync, broken.Load, vfstest.Fail, syscall.EIO)
			log, err := wal.OpenSimulation(wal.Config{Dir: "node", ClusterID: "hosts", Node: 1, SpareBytes: -1}, wal.Simulation{FS: disk, Random: testbed.Incarnations{With: 1}})
			if err != nil {
				t.Fatal(err)
			}
			h, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "hosts", Log: testbed.FileLog{Log: log}, Listen: "127.0.0.1:0"}})
			if err != nil {
				t.Fatal(err)
			}
			var rafts []*engine.Raft
			for group := range engine.GroupID(open) {
				r, err := h.Open(group+1, engine.GroupConfig{}, testbed.NewRegister())
				if err != nil {
					t.Fatal(err)
				}
				rafts = append(rafts, r)
			}
			broken.Store(true)
			if open > 0 {
				err = rafts[0].Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: h.Addr()}))
			} else {
				stored := make(chan error, 1)
				log.RememberPeer(7, engine.Incarnation{7}, func(err error) { stored <- err })
				<-stored
				_, err = h.Open(9, engine.GroupConfig{}, testbed.NewRegister())
			}
			if !errors.Is(err, syscall.EIO) || !errors.Is(h.Err(), syscall.EIO) {
				t.Errorf("error %v, the host's %v, want both to have the disk's", err, h.Err())
			}
			select {
			case <-h.Done():
			case <-time.After(time.Minute):
				t.Fatal("the host goes on")
			}
			for _, r := range rafts {
				if !errors.Is(r.Err(), syscall.EIO) || r.Err().Error() != h.Err().Error() {
					t.Errorf("group %d stopped with %v, the host with %v", r.Group(), r.Err(), h.Err())
				}
			}
			if err := h.Close(); err == nil || err.Error() != h.Err().Error() {
				t.Errorf("Close: %v, want %v", err, h.Err())
			}
			if _, err := h.Open(10, engine.GroupConfig{}, testbed.NewRegister()); !errors.Is(err, engine.ErrStopped) || !errors.Is(err, syscall.EIO) {
				t.Errorf("open a group afterwards: %v", err)
			}
		})
	}
}
