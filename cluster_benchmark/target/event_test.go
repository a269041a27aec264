package target

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testenv"
)

// leisure is a measured time that is not over before an event, on however slow a disk.
const leisure = 5 * time.Minute

// networks returns those on which an event is played to its end. The events that are cut short use
// inproc.
func networks() []string {
	return testenv.Pick([]string{setting.NetTCP}, []string{setting.NetInproc, setting.NetTCP})
}

// playUnderLoad plays an event of a cluster while clients put, and checks that nothing was lost.
func playUnderLoad(t *testing.T, s setting.Scenario, duration, over time.Duration) ([]result.Event, *cluster, error) {
	t.Helper()
	return underLoad(t, s, func(c *cluster) ([]result.Event, error) {
		ctx, cancel := context.WithTimeout(t.Context(), over)
		defer cancel()
		return c.Play(ctx, duration)
	})
}

// underLoad does it with an event that is played as a test wants it.
func underLoad(t *testing.T, s setting.Scenario, play func(c *cluster) ([]result.Event, error)) ([]result.Event, *cluster, error) {
	t.Helper()
	s.Nodes, s.Clients, s.Inflight, s.Batch, s.Payload = 3, 4, 1, 1, 16
	opened, _ := open(t, setting.Millrace, s, func(cfg *engine.Config) {
		// Beside writes, the default rates would make each snapshot's ballast take two seconds.
		cfg.SnapshotBytesPerSecond, cfg.SnapshotWriteBytesPerSecond = -1, -1
	})
	c := opened.(*cluster)
	// Events mostly wait, and a closed loop would use all processors meanwhile.
	rate := testenv.Pick(500.0, 0)
	run := load.Start(load.Config{Clients: 4, Inflight: 1, Batch: 1, Payload: 16, Duration: time.Hour, Rate: rate, Arrivals: setting.ArrivalsConstant}, c)
	begun := time.NewTicker(awaitPause)
	defer begun.Stop()
	for run.Answered() == 0 { // of a load that has not begun, nothing could be proven
		<-begun.C
	}
	events, failure := play(c)
	run.Stop()
	if !run.Drain(t.Context()) {
		t.Fatal("clients still wait")
	}
	if err := c.Settle(t.Context()); err != nil {
		t.Error(err)
	}
	c.Counters()
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	if v := safety.Check(run.Measurement().Books, c.Replicas(), nil); !v.OK {
		t.Errorf("safety: %+v", v)
	}
	return events, c, failure
}

// TestLeaderKill: another node leads, which acknowledges, and the killed one comes back with its
// log and catches up.
func TestLeaderKill(t *testing.T) {
	t.Parallel()
	for _, network := range networks() {
		t.Run(network, func(t *testing.T) {
			t.Parallel()
			s := setting.Scenario{Store: setting.StoreWAL, Net: network, Event: setting.EventLeaderKill}
			events, c, err := playUnderLoad(t, s, 800*time.Millisecond, leisure)
			if err != nil || len(events) != 1 {
				t.Fatalf("%+v, %v", events, err)
			}
			e := events[0]
			// How long it takes is not known: the leader may have stood still for a while before it
			// was killed.
			if e.Kind != setting.EventLeaderKill || e.At < 0.2 || e.Recovery <= 0 || e.Took < e.Recovery || e.Rejoined <= 0 || e.Node == 0 {
				t.Errorf("%+v", e)
			}
			if k := c.former; len(k) != 1 || k[0].node.NodeID() != codec.NodeID(e.Node) || c.members[e.Node-1].node == k[0].node {
				t.Errorf("node %d was not replaced: %+v", e.Node, k)
			}
		})
	}
}

// overAtKill ends the measured time just before a node is killed.
type overAtKill struct {
	Cast
	over func()
}

func (o overAtKill) Kill(id codec.NodeID) (time.Time, error) {
	o.over()
	return o.Cast.Kill(id)
}

// TestLeaderKillWithoutRecovery: when the measured time is over first, that is said, and the node
// comes back all the same.
func TestLeaderKillWithoutRecovery(t *testing.T) {
	t.Parallel()
	s := setting.Scenario{Store: setting.StoreWAL, Net: setting.NetInproc, Event: setting.EventLeaderKill}
	events, c, err := underLoad(t, s, func(c *cluster) ([]result.Event, error) {
		ctx, over := context.WithCancel(t.Context())
		defer over()
		return Play(ctx, 100*time.Millisecond, c.scenario, overAtKill{c, over})
	})
	if !errors.Is(err, ErrOver) || len(events) != 1 || events[0].Recovery != 0 || len(c.former) != 1 {
		t.Errorf("%+v, %v, want %v", events, err, ErrOver)
	}
}

// TestSlowFollower: syncs of one follower are answered late while puts go on.
func TestSlowFollower(t *testing.T) {
	t.Parallel()
	for _, store := range []string{setting.StoreMemory, setting.StoreWAL} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			s := setting.Scenario{Store: store, Net: setting.NetInproc, Event: setting.EventSlowFollower}
			duration := 1200 * time.Millisecond
			events, c, err := playUnderLoad(t, s, duration, leisure)
			for (err != nil || events[0].At > 0.4*duration.Seconds()) && duration < 10*time.Second {
				duration *= 2 // a busy machine began it late, or wrote nothing meanwhile
				events, c, err = playUnderLoad(t, s, duration, leisure)
			}
			if err != nil || len(events) != 1 {
				t.Fatalf("%+v, %v", events, err)
			}
			// Half of the time has room for five syncs of 100 ms.
			if e := events[0]; e.Kind != setting.EventSlowFollower || e.At < 0.25*duration.Seconds() || e.At+e.Took/1000 < 0.75*duration.Seconds() || e.Held == 0 || e.Held > uint64(e.Took)/100+1 || e.Behind == 0 || e.Recovery <= 0 {
				t.Errorf("%+v", e)
			}
			held := 0
			for _, m := range c.members {
				if m.disk.held.Load() > 0 {
					held++
				}
			}
			if held != 1 {
				t.Errorf("%d disks were slow", held)
			}
		})
	}
}

// TestEventsOfAShortTime: what has no time to happen did not, and leaves nothing behind.
func TestEventsOfAShortTime(t *testing.T) {
	t.Parallel()
	for _, event := range setting.Choices("event")[1:] {
		if event.Name == setting.EventStall { // the measurement plays it, not the target
			continue
		}
		s := setting.Scenario{Store: setting.StoreMemory, Net: setting.NetInproc, Event: event.Name}
		if events, c, err := playUnderLoad(t, s, time.Hour, 10*time.Millisecond); !errors.Is(err, ErrOver) || len(events) != 0 || len(c.former)+len(c.joined) != 0 {
			t.Errorf("%s: %+v, %v, want %v", event.Name, events, err, ErrOver)
		}
	}
}

// TestSnapshots: every node takes two while puts go on; then a learner is sent one, and goes on
// from there as the others do.
func TestSnapshots(t *testing.T) {
	t.Parallel()
	for _, network := range networks() {
		t.Run(network, func(t *testing.T) {
			t.Parallel()
			s := setting.Scenario{Store: setting.StoreMemory, Net: network, Event: setting.EventSnapshot}
			events, c, err := playUnderLoad(t, s, 200*time.Millisecond, leisure)
			if err != nil || len(events) != 3 {
				t.Fatalf("%+v, %v", events, err)
			}
			for _, e := range events[:2] {
				if e.Kind != setting.EventSnapshot || e.Took <= 0 || e.Bytes < 3*ballastBytes || e.Bytes > 3*ballastBytes*21/20 {
					t.Errorf("%+v", e)
				}
			}
			for _, m := range c.members {
				if got := m.node.Metrics().Snapshots; got.Taken != 2 || got.Newest.Index == 0 || got.Purged.Index == 0 {
					t.Errorf("%+v", got)
				}
			}
			e := events[2]
			if e.Kind != result.Learner || e.Node != 4 || e.Installed <= 0 || e.Recovery < e.Installed || e.Took < e.Recovery || e.Bytes < ballastBytes || e.Bytes > ballastBytes*21/20 {
				t.Errorf("%+v", e)
			}
			if len(c.joined) != 1 || len(c.Replicas()) != 4 || c.joined[0].node.Metrics().Snapshots.Installed != 1 || c.joined[0].machine.Last() != c.members[0].machine.Last() {
				t.Errorf("learners %+v", c.joined)
			}
		})
	}
}

// TestLearnerWithoutTime: one that was sent nothing when the measured time was over is told of, and
// is a node like the others at the end; nobody reads there.
func TestLearnerWithoutTime(t *testing.T) {
	t.Parallel()
	s := setting.Scenario{Store: setting.StoreMemory, Net: setting.NetInproc, Event: setting.EventSnapshot, Nodes: 3, Clients: 1, Payload: 16, ReadRatio: 0.5, Read: setting.ReadFollower}
	opened, _ := open(t, setting.Millrace, s)
	c := opened.(*cluster)
	put(t, opened, 1, 10, 16)
	ctx, cancel := context.WithCancel(t.Context())
	leader := c.leading().node
	go func() {
		defer cancel()
		_, _ = leader.Wait(t.Context(), engine.When("a learner", func(m engine.Metrics) bool {
			_, ok := m.Membership.Node(4)
			return ok && m.Membership.Committed
		}))
	}()
	p := &play{Cast: c, nodes: 3, ctx: ctx, after: t.Context(), begun: time.Now(), duration: time.Hour}
	if err := p.snapshot(&result.Event{}); err != nil {
		t.Fatal(err)
	}
	var e result.Event
	if err := p.learner(&e); !errors.Is(err, context.Canceled) || e.Node != 4 || e.Installed != 0 || e.Recovery != 0 {
		t.Errorf("%+v, %v, want %v", e, err, context.Canceled)
	}
	for client := range 6 {
		given, err := c.Reader(client)
		if err != nil || given.(member).node.NodeID() == 4 {
			t.Errorf("client %d reads at %+v, %v", client, given, err)
		}
	}
	if err := errors.Join(c.Settle(t.Context()), c.Close()); err != nil {
		t.Error(err)
	}
}

// TestNodesArePrepared: a leader that is killed does not end as a closed one does; a log in memory
// is kept whole.
func TestNodesArePrepared(t *testing.T) {
	c := newCluster(setting.Scenario{Event: setting.EventLeaderKill, Net: setting.NetInproc}, Site{Dir: ""})
	if killed, err := c.configure(1); err != nil || killed.CloseTimeout != time.Nanosecond || !killed.NoTransferOnClose || !killed.NoLeaderRestore {
		t.Errorf("a node that is killed still answers what it has taken, or leads again: %+v, %v", killed, err)
	}
	if killed, err := c.configure(1); err != nil || killed.Snapshot.Bytes != -1 {
		t.Errorf("a log in memory is purged: %+v, %v", killed, err)
	}
}

// TestUnpreparedActs are refused, as are those that nobody knows.
func TestUnpreparedActs(t *testing.T) {
	t.Parallel()
	opened, _ := open(t, setting.Millrace, setting.Scenario{Nodes: 1, Clients: 1, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc})
	for act, want := range map[string]string{ActSlow: "node 1: the disk can't become slow", "dance": `node 1: unknown act "dance"`} {
		if _, err := opened.(*cluster).Act(t.Context(), 1, Act{Do: act}); err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", act, err, want)
		}
	}
	if err := opened.Close(); err != nil {
		t.Error(err)
	}
}
