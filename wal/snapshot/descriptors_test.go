package snapshot

import (
	"bytes"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// lackingStore returns a store whose file system opens no file while lack is set.
func lackingStore(t *testing.T, stop <-chan struct{}, refusal error) (s *Store, lack *atomic.Bool) {
	t.Helper()
	fault := vfstest.NewFault(vfs.NewMem())
	cfg := testConfig(fault)
	cfg.Stop = stop
	s, lack = open(t, cfg), new(atomic.Bool)
	for _, op := range []vfstest.Op{vfstest.OpOpen, vfstest.OpCreate, vfstest.OpReadDir} {
		fault.InjectIf(op, lack.Load, vfstest.Fail, refusal)
	}
	fault.InjectIf(vfstest.OpSyncDir, lack.Load, vfstest.Fail, syscall.EMFILE)
	return s, lack
}

// Writing, receiving, reading and sending snapshots wait for a file descriptor and then succeed.
func TestSnapshotsWaitForAFileDescriptor(t *testing.T) { testWaits(t, syscall.EMFILE) }

func TestSnapshotsWaitForAHeldFile(t *testing.T) { testWaits(t, syscall.EBUSY) }

func testWaits(t *testing.T, refusal error) {
	synctest.Test(t, func(t *testing.T) {
		s, lack := lackingStore(t, nil, refusal)
		state, o := stateOf(1, 5000), offer(t, 20, 5000)
		var info Info
		waited := func(name string, do func() error) {
			lack.Store(true)
			done := make(chan error, 1)
			go func() { done <- do() }()
			time.Sleep(time.Hour)
			select {
			case err := <-done:
				t.Errorf("%s did not wait: %v", name, err)
			default:
				lack.Store(false)
				if err := <-done; err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		for name, do := range map[string]func() error{
			"taken": func() (err error) {
				info, err = take(s, Meta{Base: baseAt(3, 10)}, state)
				return err
			},
			"received": func() error {
				r, err := s.Receive(o.info.ID())
				if err == nil {
					err = r.Write(0, o.bytes)
				}
				if err == nil {
					_, err = r.Finish()
				}
				return err
			},
		} {
			waited(name, do)
		}
		waited("read", func() error {
			_, got, err := content(s, info)
			if err == nil && !bytes.Equal(got, state) {
				err = errors.New("another state")
			}
			return err
		})
		waited("sent", func() error {
			raw, err := s.OpenRaw(info)
			if err == nil {
				err = raw.Close()
			}
			return err
		})
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Waiting calls end when the store is closed, or Config.Stop.
func TestWaitingEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, closes := range []bool{true, false} {
			stop := make(chan struct{})
			s, lack := lackingStore(t, stop, syscall.EMFILE)
			lack.Store(true)
			done := make(chan error, 1)
			go func() {
				_, err := s.Receive(offer(t, 20, 5000).info.ID())
				done <- err
			}()
			time.Sleep(time.Hour)
			if !closes {
				close(stop)
				if err := <-done; !errors.Is(err, syscall.EMFILE) {
					t.Errorf("stopped: %v, want EMFILE", err)
				}
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			if closes {
				if err := <-done; !errors.Is(err, syscall.EMFILE) {
					t.Errorf("closed: %v, want EMFILE", err)
				}
			}
		}
	})
}
