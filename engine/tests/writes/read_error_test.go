package writes

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// LeaseRead calls its function in three places, and each must return the error of the last call.
func TestLeaseReadReturnsTheLastError(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		leader, follower := startDistant(t).Follower()
		read := func(when string, r *engine.Raft, wantCalls int, first func() error) {
			var last error
			calls := 0
			err := r.LeaseRead(t.Context(), func() error {
				if calls++; calls == 1 && first != nil {
					if err := first(); err != nil {
						t.Fatal(err)
					}
				}
				last = errors.New("no such key")
				return last
			})
			if err != last || calls != wantCalls {
				t.Errorf("%s: %v after %d calls, want the error of call %d", when, err, calls, wantCalls)
			}
		}
		read("with a lease", leader, 1, nil)
		read("without a lease", follower, 1, nil)
		<-startWrite(t, leader, "late")
		synctest.Wait()
		read("with a lease that ends", leader, 2, func() error {
			return leader.TransferLeadership(t.Context(), follower.NodeID())
		})
	})
}
