package hosts

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// Each group holds up its worker for a second, so the total time shows how many workers there are.
func TestHostHasTheGivenNumberOfWorkers(t *testing.T) {
	t.Parallel()
	const groups = 3
	for workers, want := range map[int]time.Duration{1: groups * time.Second, groups: time.Second} {
		testbed.Watched(t, func(t *testing.T) {
			s := site.New(t, site.Spec{})
			host := s.Machine(1).OpenHost(engine.HostConfig{Workers: workers})
			var members []*engine.Raft
			for g := range engine.GroupID(groups) {
				r, err := host.Open(g+1, engine.GroupConfig{}, &site.Counter{Cost: &site.Cost{}})
				if err != nil {
					t.Fatal(err)
				}
				members = append(members, r)
			}
			began, ended := time.Now(), make(chan error, groups)
			for _, r := range members {
				synctest.Wait()
				go func() { ended <- r.Inspect(t.Context(), func(*engine.View) { time.Sleep(time.Second) }) }()
			}
			if err := errors.Join(<-ended, <-ended, <-ended); err != nil || time.Since(began) != want {
				t.Errorf("%d workers: %v after %v, want %v", workers, err, time.Since(began), want)
			}
		})
	}
}
