package sites

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

// load is a workload, and the highest median that it may have at a site.
type load struct {
	name  string
	run   func(trial) latency
	limit func(site.Spec) float64
}

// behindASync is the limit for calls that find the disks busy, and wait for a part of that sync.
func behindASync(s site.Spec) float64 { return 1.05 + 0.8*float64(s.SyncTime)/float64(s.Latency()) }

// atOnce is the limit for calls that need not wait for others.
func atOnce(site.Spec) float64 { return 1.15 }

// behindAFrameGap is the limit beside a slow follower. The leader spaces its frames so that this
// one's window suffices, which shows if a commit takes about as long as that gap.
func behindAFrameGap(s site.Spec) float64 {
	if s.Latency() < 500*us {
		return 1.25
	}
	return atOnce(s)
}

// turnaround is the time that a waiting client takes between two calls.
const turnaround = 5 * us

// published are the loads whose latencies [TestPublishedLatency] holds.
var published = []load{
	{"2,000 independent writes a second", independent(2000, atLeader), behindASync},
	{"20,000 independent writes a second", independent(20_000, atLeader), behindASync},
	{"64 waiting clients", waiting(64, turnaround, atLeader), atOnce},
	{"linearizable reads beside writes", readsAt(1, 5000), atOnce},
	{"applied on a follower, 10 writes a second", appliedOnFollower(10), atOnce},
}

var variants = []load{
	{"clients that pause", waiting(64, 500*us, atLeader), behindASync},
	{"at a follower", waiting(64, turnaround, atFollower), behindASync},
	{"reads at a follower", readsAt(2, 5000), atOnce},
	{"five nodes", waiting(64, turnaround, fiveNodes), atOnce},
	{"witness", waiting(64, turnaround, withWitness), atOnce},
	{"dead follower", waiting(64, turnaround, deadFollower), atOnce},
	{"slow follower", waiting(64, turnaround, slowFollower), behindAFrameGap},
	{"small segments", waiting(64, turnaround, smallSegments), atOnce},
	{"session", waiting(64, turnaround, inSession), atOnce},
	{"state on disk", waiting(64, turnaround, stateOnDisk), atOnce},
	{"barriers", independent(2000, barriers), behindASync},
	{"groups led by one host", independent(2000, anyGroup(1)), behindASync},
	{"groups led by three hosts", independent(2000, anyGroup(3)), behindASync},
}

func specOf(trip, sync time.Duration) site.Spec {
	return site.Spec{RoundTrip: trip, SyncTime: sync, LinkRate: 1250 * site.MB, DiskRate: 1500 * site.MB}
}

func (l load) check(t *testing.T, spec site.Spec) (got latency) {
	simulate(t, func(t *testing.T) { got = l.run(trial{site.New(t, spec), t, spec}) })
	if limit := l.limit(spec); got.p50 > limit || got.p50 < 0.9 {
		t.Errorf("%s, round trip %v, sync %v: the median is %.2f times the least, want 0.9 to %.2f",
			l.name, spec.RoundTrip, spec.SyncTime, got.p50, limit)
	}
	return got
}

// A few callers that return only after a slow Apply must still share their syncs. The least time
// counts one entry's Apply, and a shared batch has six.
func TestFewCallersOfASlowStateMachineShareSyncs(t *testing.T) {
	t.Parallel()
	const callers = 6
	spec := specOf(500*us, ms)
	spec.ApplyTime = 120 * us
	shared := func(s site.Spec) float64 {
		return 1.05 * float64(s.Latency()+(callers-1)*s.ApplyTime) / float64(s.Latency())
	}
	load{"a slow state machine", waiting(callers, turnaround, atLeader), shared}.check(t, spec)
}

// TestLatency sweeps round trips and sync times. The sample has each load on about one site.
func TestLatency(t *testing.T) {
	t.Parallel()
	stride := byForm(23, 23, 7, 1)
	cell := 0
	for _, l := range append(variants, published...) {
		for _, trip := range []time.Duration{300 * us, ms, 3 * ms, 8 * ms, 30 * ms} {
			for _, sync := range []time.Duration{50 * us, 400 * us, 2 * ms, 5 * ms, 12 * ms} {
				if cell++; cell%stride == 0 {
					runParallel(t, fmt.Sprintf("%s,%v,%v", l.name, trip, sync), func(t *testing.T) { l.check(t, specOf(trip, sync)) })
				}
			}
		}
	}
}

// publishedLatencies has the p50 and p99 of each published load at the sites of
// [TestPublishedLatency], in multiples of the minimum: a round trip plus a sync for a write, half a
// round trip more until a follower applies it, and a round trip for a read. On a slow disk, an
// independent write waits for the current sync, which may be that of the leader's record of results.
var publishedLatencies = [][5][2]float64{
	{{1.00, 1.2}, {1.00, 1.0}, {1.24, 1.6}, {1.59, 2.1}, {1.02, 1.1}},
	{{1.07, 1.3}, {1.02, 1.1}, {1.38, 1.9}, {1.60, 2.1}, {1.02, 1.0}},
	{{1.08, 1.2}, {1.03, 1.1}, {1.02, 1.1}, {1.01, 1.1}, {1.00, 1.0}},
	{{1.00, 1.5}, {1.05, 1.2}, {1.00, 1.2}, {1.00, 1.5}, {1.06, 1.1}},
	{{1.00, 1.0}, {1.00, 1.0}, {0.97, 1.0}, {0.99, 2.8}, {1.00, 1.0}},
}

// TestPublishedLatency holds the model's latencies. With -v it prints them.
func TestPublishedLatency(t *testing.T) {
	testenv.OnlyFull(t, "repeats loads of TestLatency on five sites")
	t.Parallel()
	columns := []site.Spec{specOf(200*us, 50*us), specOf(ms, 50*us), specOf(500*us, ms), specOf(200*us, 5*ms), specOf(30*ms, ms)}
	for i, l := range published {
		for k, spec := range columns {
			got, p50, p99 := l.check(t, spec), publishedLatencies[i][k][0], publishedLatencies[i][k][1]
			t.Logf("%s, round trip %v, sync %v: p50 %.2f, p99 %.1f", l.name, spec.RoundTrip, spec.SyncTime, got.p50, got.p99)
			if got.p50 > 1.07*p50 || got.p50 < p50/1.07 || got.p99 > 1.2*p99 {
				t.Errorf("%s at %+v: got %+v, want a p50 of %.2f and a p99 of %.1f", l.name, spec, got, p50, p99)
			}
		}
	}
}

// Each group has its own waiting clients. If the groups took turns at the disks, a write would take
// two syncs.
func TestGroupsShareSyncs(t *testing.T) {
	t.Parallel()
	for _, hosts := range []int{1, 3} {
		run := func(x trial) latency {
			d := 80 * x.spec.Latency()
			var loads []*site.Load
			for _, leader := range x.groupLeaders(hosts) {
				loads = append(loads, site.Repeat(2, turnaround, d, site.Submit(leader, engine.Proposal{})))
			}
			var results site.Results
			for _, l := range loads {
				results = append(results, l.Wait().From(d/4)...)
			}
			return latencyOf(results, x.spec.Latency())
		}
		load{fmt.Sprint("groups led by ", hosts), run, atOnce}.check(t, specOf(500*us, 2*ms))
	}
}

// The quorum is near, so the leader could make more frames than fit on the way to the third node.
func TestDistantFollowerKeepsUp(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const trip = 40 * ms
		s := site.New(t, specOf(ms, 50*us))
		s.Adjust = func(cfg *engine.Config) { cfg.WindowFramesMax = 128 }
		s.Machine(3).Link.Set(trip, 0)
		nodes := s.Start(3)
		site.Arrive(10_000, 15*trip, write(nodes[0])).Wait()
		began := time.Now()
		if _, err := nodes[2].EnsureLinearizable(t.Context()); err != nil || time.Since(began) > 2*trip {
			t.Errorf("it was %v behind, want two round trips at most: %v", time.Since(began), err)
		}
	})
}

// The loads of TestLatency end before the slow follower's window has filled.
func TestSlowFollowerBesideAFastQuorum(t *testing.T) {
	skipInDefaultForm(t, "takes seconds to check a limit in the manual")
	t.Parallel()
	run := func(x trial) latency {
		call, least := slowFollower(x)
		return x.measure(site.Repeat(64, turnaround, 400*ms, call), 400*ms, least)
	}
	t.Log(load{"slow follower", run, func(site.Spec) float64 { return 1.7 }}.check(t, specOf(300*us, 50*us)))
	withMoreFrames := func(x trial) latency {
		x.Adjust = func(cfg *engine.Config) { cfg.WindowFramesMax = 16384 }
		return run(x)
	}
	t.Log(load{"with more frames", withMoreFrames, behindAFrameGap}.check(t, specOf(300*us, 50*us)))
}
