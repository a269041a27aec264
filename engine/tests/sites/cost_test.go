package sites

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// farTrip is the round trip to a node in another region.
const farTrip = 150 * ms

// writeCost is the work for one write of 128 bytes, summed over three nodes.
type writeCost struct{ syncs, sends, sentBytes, diskBytes float64 }

// TestCostPerWrite holds the price of batching, which latencies in virtual time don't show. A lower
// cost fails too, so that the figures here, and "Sizing" in docs/deployment.md, stay true.
func TestCostPerWrite(t *testing.T) {
	t.Parallel()
	const writes, tolerance = 2000, 1.1
	farFollower := func(x trial) (site.Call, time.Duration) {
		x.Machine(3).Link.Set(2*farTrip, x.spec.LinkRate)
		call, least := atLeader(x)
		// The leader spaces its frames only once that node has acknowledged some.
		site.Arrive(2000, 4*farTrip, call).Wait()
		return call, least
	}
	for _, c := range []struct {
		name      string
		spec      site.Spec
		start     setup
		perSecond float64
		want      writeCost
	}{
		{"fast disks", specOf(ms, 50*us), atLeader, 10_000, writeCost{2.73, 3.72, 690, 6300}},
		{"fast disks, light load", specOf(ms, 50*us), atLeader, 500, writeCost{3, 7.87, 1060, 6900}},
		{"slower disks", specOf(ms, ms), atLeader, 10_000, writeCost{0.29, 0.41, 305, 1010}},
		{"regions", specOf(30*ms, ms), atLeader, 2000, writeCost{1.18, 1.67, 450, 3000}},
		{"far follower", specOf(ms, 50*us), farFollower, 10_000, writeCost{0.66, 0.93, 367, 1810}},
		{"forwarded", specOf(ms, 50*us), atFollower, 10_000, writeCost{2.73, 5.62, 1020, 6300}},
		{"groups", specOf(ms, ms), anyGroup(3), 10_000, writeCost{0.29, 3.16, 740, 1320}},
	} {
		runParallel(t, c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				s := site.New(t, c.spec)
				call, _ := c.start(trial{s, t, c.spec})
				d := time.Duration(writes / c.perSecond * float64(time.Second))
				site.Arrive(c.perSecond, d/4, call).Wait()
				before := s.Usage()
				results := site.Arrive(c.perSecond, d, call).Wait()
				used := s.Usage().Since(before)
				if failed := results.Failed(); len(failed) > 0 {
					t.Fatalf("%d writes failed: %v", len(failed), failed[0].Err)
				}
				check := func(what string, total int64, want float64) {
					got := float64(total) / float64(len(results))
					t.Logf("%.2f %s per write", got, what)
					if got > want*tolerance || got < want/tolerance {
						t.Errorf("want about %v %s", want, what)
					}
				}
				check("syncs", used.Syncs, c.want.syncs)
				check("sends", used.Sends, c.want.sends)
				check("sent bytes", used.SentBytes, c.want.sentBytes)
				check("disk bytes", used.DiskBytes, c.want.diskBytes)
			})
		})
	}
}

// missedFrames is three times the default of WindowFramesMax.
const missedFrames = 3 * 1024

// writeFrames makes missedFrames frames of one small entry each.
func (x trial) writeFrames(leader *engine.Raft) {
	for range missedFrames {
		if err := write(leader)(x.t.Context()); err != nil {
			x.t.Fatal(err)
		}
	}
}

// An absence starts a cluster, lets node 3 miss frames, and ends when that node is reachable.
type absence func(trial) (leader *engine.Raft)

func (x trial) cutOffThird(leader *engine.Raft) *engine.Raft {
	<-time.After(10 * farTrip)
	x.Machine(3).Link.Cut()
	x.writeFrames(leader)
	x.Machine(3).Link.Heal()
	return leader
}

func absentVoter(x trial) *engine.Raft { return x.cutOffThird(x.Start(3)[0]) }

func absentHost(x trial) *engine.Raft { return x.cutOffThird(x.StartGroups(3, 2)[1][0]) }

func pausedVoter(x trial) *engine.Raft {
	leader := x.Start(3)[0]
	<-time.After(10 * farTrip)
	pause := missedFrames * x.spec.Latency()
	x.Machine(3).Link.Pause(pause)
	resumed := time.After(pause)
	x.writeFrames(leader)
	<-resumed
	return leader
}

func (x trial) addThirdLate(leader *engine.Raft) *engine.Raft {
	x.writeFrames(leader)
	m := x.Machine(3)
	m.Open(&site.Counter{Cost: m.Cost})
	if _, err := leader.ChangeMembership(x.t.Context(), engine.AddLearner(m.Member())); err != nil {
		x.t.Fatal(err)
	}
	return leader
}

func newLearner(x trial) *engine.Raft { return x.addThirdLate(x.Start(2)[0]) }

func learnerAfterSnapshot(x trial) *engine.Raft {
	x.Adjust = func(cfg *engine.Config) { cfg.Keep.Entries = -1 }
	leader := x.Start(2)[0]
	site.Burst(10, write(leader)).Wait()
	if _, err := leader.Trigger().Snapshot(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	if x.addThirdLate(leader).Metrics().Purged.Index == 0 {
		x.t.Fatal("the learner needs no snapshot")
	}
	return leader
}

// tripsToCatchUp returns the round trips until node 3 has acknowledged the leader's log. They count
// from when it streams, since the wait for a new connection is random.
func tripsToCatchUp(t *testing.T, leader *engine.Raft) (trips float64) {
	const step = farTrip / 10
	for range time.Minute / step {
		m := leader.Metrics()
		for _, p := range m.Peers {
			if p.Node == 3 && p.Match == m.Last.Index {
				return trips
			}
			if p.Node == 3 && p.Streaming {
				trips += float64(step) / float64(farTrip)
			}
		}
		<-time.After(step)
	}
	t.Fatal("node 3 has not caught up")
	return 0
}

// The missed frames are a small part of WindowBytesMax, so one round trip can carry them all.
func TestFarPeerCatchesUp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		away   absence
		adjust func(*engine.Config)
		trips  float64
	}{
		{"voter", absentVoter, nil, 1},
		{"host", absentHost, nil, 1},
		{"paused link", pausedVoter, nil, 1},
		{"learner", newLearner, nil, 1},
		{"after a snapshot", learnerAfterSnapshot, nil, 1},
		{"from disk", absentVoter, func(cfg *engine.Config) { cfg.RecentBytesMax = 64 << 10 }, 1},
		{"explicit frames", absentVoter, func(cfg *engine.Config) { cfg.WindowFramesMax, cfg.Compare = 1024, engine.CompareOff }, 3},
		{"explicit bytes", newLearner, func(cfg *engine.Config) { cfg.WindowBytesMax = 512 << 10 }, 2},
	} {
		runParallel(t, c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				spec := specOf(100*us, 50*us)
				s := site.New(t, spec)
				s.Adjust = c.adjust
				s.Machine(3).Link.Set(farTrip, spec.LinkRate)
				if got := tripsToCatchUp(t, c.away(trial{s, t, spec})); got < c.trips-0.5 || got > c.trips+0.5 {
					t.Errorf("it took %.1f round trips, want %v", got, c.trips)
				}
			})
		})
	}
}
