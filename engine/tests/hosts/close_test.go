package hosts

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// lateStarter is a state machine on disk that holds up [engine.Host.Open].
type lateStarter struct {
	*testbed.DiskRegister
	starting func()
}

func (s lateStarter) Applied() (engine.LogID, error) {
	s.starting()
	return s.DiskRegister.Applied()
}

// Otherwise the group would start on a closed log, and nothing would ever stop it.
func TestHostCloseWaitsForOpen(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		host := site.New(t, site.Spec{}).Machine(1).OpenHost(engine.HostConfig{})
		closed := make(chan error, 1)
		sm := lateStarter{testbed.NewDiskRegister(&testbed.RegisterDisk{}), func() {
			go func() { closed <- host.Close() }()
			time.Sleep(time.Minute)
			if len(closed) > 0 {
				t.Error("Close returned during Open")
			}
		}}
		r, err := host.Open(1, engine.GroupConfig{}, sm)
		if err != nil {
			t.Fatal(err)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
		select {
		case <-r.Done():
		default:
			t.Error("the group runs after Close")
		}
	})
}

// A state machine fails while two calls of Close wait for it. Both return its error.
func TestEveryHostCloseWaitsForItsGroups(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		var ended atomic.Bool
		host, groups := openSoleHost(t, engine.MemoryLog(), &testbed.Blob{Applying: func(engine.Entry) error {
			time.Sleep(time.Second)
			ended.Store(true)
			return io.ErrNoProgress
		}})
		if err := groups[0].SubmitAsync(context.Background(), engine.Proposal{Data: nil}, func(engine.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		var callers sync.WaitGroup
		defer callers.Wait()
		for range 2 {
			callers.Go(func() {
				err := host.Close()
				if !ended.Load() || !errors.Is(err, io.ErrNoProgress) || !strings.Contains(err.Error(), "group 1") {
					t.Errorf("Close: %v, want the error of group 1; Apply has ended: %v", err, ended.Load())
				}
			})
		}
	})
}
