package membership

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal"
)

func TestSinceLeaderHeard(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		const heartbeat = 400 * time.Millisecond // idle groups of a host send fewer
		s := site.New(t, testbed.Nearby)
		nodes := s.StartGroups(3, 2)[1]
		want := func(what string, r *engine.Raft, least, most time.Duration) {
			t.Helper()
			if age, ok := r.SinceLeaderHeard(); !ok || age < least || age > most {
				t.Errorf("%s: got %v, %v; want %v to %v", what, age, ok, least, most)
			}
		}
		time.Sleep(time.Minute)
		want("the leader", nodes[0], 0, 0)
		want("an idle follower", nodes[2], 0, heartbeat)

		s.Machine(1).Link.Cut()
		s.Machine(3).Link.Cut()
		time.Sleep(time.Minute)
		want("a follower that is cut off", nodes[2], time.Minute-heartbeat, time.Minute+heartbeat)
		want("a former leader", nodes[0], time.Minute-5*time.Second, time.Minute)
		s.Machine(3).Link.Heal()
		time.Sleep(time.Minute)
		want("after the cut", nodes[2], 0, heartbeat)

		if err := s.Machine(3).Close(); err != nil {
			t.Fatal(err)
		}
		for what, r := range map[string]*engine.Raft{"closed": nodes[2], "new": s.Machine(4).Open(testbed.NewRegister())} {
			if age, ok := r.SinceLeaderHeard(); ok {
				t.Errorf("a %s node reports %v, want nothing", what, age)
			}
		}
	})
}

func TestGeneratedIDStaysWithItsDirectory(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		m := site.New(t, testbed.Nearby).Machine(1)
		idIn := func(dir string) engine.NodeID {
			cfg := engine.Config{ClusterID: "c", Dir: dir, Listen: m.Address, WALWrites: wal.WritesNoIOUring}
			r, err := engine.Open(m.Plug(cfg), testbed.NewRegister())
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			return r.NodeID()
		}
		dir := t.TempDir()
		if first, again, other := idIn(dir), idIn(dir), idIn(t.TempDir()); first == 0 || again != first || other == first {
			t.Errorf("the ID is %d, then %d, and %d in another directory", first, again, other)
		}
	})
}
