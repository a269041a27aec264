package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
)

// played is what became of an event under load.
type played struct {
	events       []result.Event
	err          error
	before, left []int // processes, by node
	counted      target.Counters
	applied      []uint64
}

// leisure is a measured time that is not over before an event, on however slow a disk.
const leisure = 5 * time.Minute

// playUnderLoad plays an event on node processes while clients put, and checks that nothing was
// lost, on any node, and that no process is left.
func playUnderLoad(t *testing.T, event, store string, duration, over time.Duration) played {
	t.Helper()
	return underLoad(t, event, store, func(p *processes) ([]result.Event, error) {
		ctx, cancel := context.WithTimeout(t.Context(), over)
		defer cancel()
		return p.Play(ctx, duration)
	})
}

// underLoad does it with an event that is played as a test wants it.
func underLoad(t *testing.T, event, store string, play func(p *processes) ([]result.Event, error)) played {
	t.Helper()
	s := scenario(3, 16, 32, store)
	s.Event = event
	p := openProcesses(t, s)
	r := startPacedLoad(t, p, s)
	r.more()
	begun, before := p.Counters(), p.PIDs()
	events, err := play(p)
	r.more()
	var counted target.Counters
	await(t, "the leader says what it has done", func() bool { // one that stands still counts with what it said before
		counted = p.Counters().Sub(begun)
		return counted.Entries >= 1000
	})
	left := p.PIDs()
	v, _, failure := r.finish()
	proven(t, v, failure)
	for _, pid := range slices.Concat(before, left) {
		if alive(pid) {
			t.Errorf("process %d is left", pid)
		}
	}
	return played{events, err, before, left, counted, v.Applied}
}

// TestKilledLeader: its process is gone, another node acknowledges, and what comes back from its
// directory has all that was acknowledged. What the killed one had done is counted.
func TestKilledLeader(t *testing.T) {
	t.Parallel()
	p := playUnderLoad(t, setting.EventLeaderKill, setting.StoreWAL, 800*time.Millisecond, leisure)
	if p.err != nil || len(p.events) != 1 {
		t.Fatalf("%+v, %v", p.events, p.err)
	}
	e := p.events[0]
	// How long it takes is not known: the leader may have stood still for a while before it was
	// killed.
	if e.Kind != setting.EventLeaderKill || e.At < 0.2 || e.Recovery <= 0 || e.Took < e.Recovery || e.Rejoined <= 0 || e.Node == 0 {
		t.Errorf("%+v", e)
	}
	for i := range p.before {
		if killed := i+1 == int(e.Node); killed == (p.before[i] == p.left[i]) {
			t.Errorf("node %d was process %d and is %d; node %d was killed", i+1, p.before[i], p.left[i], e.Node)
		}
	}
	if c := p.counted; c.Entries > p.applied[0] || c.CPU <= 0 || c.WALBytes == 0 || c.WALBytes > 1<<40 {
		t.Errorf("counted %+v", c)
	}
}

// overAtKill ends the measured time just before a node is killed.
type overAtKill struct {
	target.Cast
	over func()
}

func (o overAtKill) Kill(id codec.NodeID) (time.Time, error) {
	o.over()
	return o.Cast.Kill(id)
}

// TestKilledLeaderWithoutRecovery: when the measured time is over first, that is said, and the node
// comes back all the same.
func TestKilledLeaderWithoutRecovery(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	p := underLoad(t, setting.EventLeaderKill, setting.StoreWAL, func(p *processes) ([]result.Event, error) {
		ctx, over := context.WithCancel(t.Context())
		defer over()
		return target.Play(ctx, 100*time.Millisecond, p.scenario, overAtKill{p, over})
	})
	if !errors.Is(p.err, target.ErrOver) || len(p.events) != 1 || p.events[0].Recovery != 0 || slices.Equal(p.before, p.left) {
		t.Errorf("%+v, want %v", p, target.ErrOver)
	}
}

// TestSlowFollowerProcess: syncs of one follower are answered late while puts go on.
func TestSlowFollowerProcess(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	duration := 1200 * time.Millisecond
	p := playUnderLoad(t, setting.EventSlowFollower, setting.StoreWAL, duration, leisure)
	for (p.err != nil || p.events[0].At > 0.4*duration.Seconds()) && duration < 10*time.Second {
		duration *= 2 // a busy machine began it late, or wrote nothing meanwhile
		p = playUnderLoad(t, setting.EventSlowFollower, setting.StoreWAL, duration, leisure)
	}
	if p.err != nil || len(p.events) != 1 {
		t.Fatalf("%+v, %v", p.events, p.err)
	}
	if e := p.events[0]; e.At < 0.25*duration.Seconds() || e.At+e.Took/1000 < 0.75*duration.Seconds() || e.Held == 0 || e.Held > uint64(e.Took)/100+1 || e.Behind == 0 || e.Recovery <= 0 {
		t.Errorf("%+v", e)
	}
}

// TestSnapshotsOfProcesses: every node takes two while puts go on; then a process joins, is sent
// one, and has all that the others have at the end.
func TestSnapshotsOfProcesses(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	p := playUnderLoad(t, setting.EventSnapshot, setting.StoreMemory, 200*time.Millisecond, leisure)
	if p.err != nil || len(p.events) != 3 || len(p.applied) != 4 || len(p.left) != 4 {
		t.Fatalf("%+v", p)
	}
	for _, e := range p.events[:2] {
		if e.Kind != setting.EventSnapshot || e.Took <= 0 || e.Bytes < 3*64<<20 {
			t.Errorf("%+v", e)
		}
	}
	if e := p.events[2]; e.Kind != result.Learner || e.Node != 4 || e.Installed <= 0 || e.Recovery < e.Installed || e.Took < e.Recovery || e.Bytes < 64<<20 {
		t.Errorf("%+v", e)
	}
}

// TestEventsWithoutTime: what has no time to happen did not, and the same processes run as before.
func TestEventsWithoutTime(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	for _, event := range setting.Choices("event")[1:] {
		if event.Name == setting.EventStall { // the measurement plays it, not the target
			continue
		}
		p := playUnderLoad(t, event.Name, setting.StoreMemory, time.Hour, 10*time.Millisecond)
		if !errors.Is(p.err, target.ErrOver) || len(p.events) != 0 || !slices.Equal(p.before, p.left) {
			t.Errorf("%s: %+v, want %v", event.Name, p, target.ErrOver)
		}
	}
}
