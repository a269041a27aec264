package sites

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

// origin is a site before its change. Its capacity is low, because each write costs real time.
type origin struct {
	name string
	site.Spec
}

var origins = []origin{
	{"zones", site.Spec{RoundTrip: ms, SyncTime: ms, LinkRate: 12 * site.MB, DiskRate: 20 * site.MB, ApplyTime: 500 * us}},
	{"regions", site.Spec{RoundTrip: 30 * ms, SyncTime: 5 * ms, LinkRate: 25 * site.MB, DiskRate: 8 * site.MB, ApplyTime: ms}},
}

// change is something that happens to a site under load.
type change struct {
	name string
	// before and after describe the quorum. The site changes from one to the other.
	before, after site.Spec
	// byFailure says that node 2 is like after from the start, and that the quorum needs it once
	// node 3 has stopped.
	byFailure bool
}

func changesOf(spec site.Spec) (all []change) {
	with := func(edit func(*site.Spec)) site.Spec {
		edited := spec
		edit(&edited)
		return edited
	}
	for _, d := range []time.Duration{60 * ms, 110 * ms, 140 * ms, 180 * ms, 210 * ms, 240 * ms, 280 * ms, 330 * ms, 420 * ms} {
		far := with(func(s *site.Spec) { s.RoundTrip = d })
		slow := with(func(s *site.Spec) { s.SyncTime = d })
		all = append(all,
			change{name: fmt.Sprint("trip-to-", d), before: spec, after: far},
			change{name: fmt.Sprint("sync-to-", d), before: spec, after: slow},
			change{name: fmt.Sprint("quorum-to-", d), before: spec, after: far, byFailure: true})
	}
	return append(all,
		change{name: "trip-from-250ms", before: with(func(s *site.Spec) { s.RoundTrip = 250 * ms }), after: spec},
		change{name: "sync-from-120ms", before: with(func(s *site.Spec) { s.SyncTime = 120 * ms }), after: spec},
		change{name: "link-narrows", before: spec, after: with(func(s *site.Spec) { s.LinkRate /= 10 })},
		change{name: "disk-narrows", before: spec, after: with(func(s *site.Spec) { s.DiskRate /= 10 })},
		change{name: "apply-slows", before: spec, after: with(func(s *site.Spec) { s.ApplyTime *= 10 })})
}

// headerBytes is the overhead of a frame with one write, in a packet or in the log.
const headerBytes = 128

// capacity returns how many writes of a size three nodes can carry in a second.
func capacity(spec site.Spec, size int) float64 {
	// The leader sends each byte twice, and a new log writes it twice, since it fills its files
	// with zeros.
	return min(1/spec.ApplyTime.Seconds(), min(spec.LinkRate, spec.DiskRate)/2/float64(size+headerBytes))
}

// alwaysSampled has a cell for each kind of change. The default form of [TestChangingSites] has
// only these.
var alwaysSampled = []string{
	"zones,trip-to-240ms,4096B,leader",
	"zones,trip-from-250ms,65536B,follower",
	"regions,sync-from-120ms,65536B,leader",
	"regions,disk-narrows,4096B,follower",
	"regions,quorum-to-110ms,65536B,follower",
	"zones,link-narrows,4096B,async",
	"zones,apply-slows,200B,leader",
	"zones,sync-to-420ms,65536B,async",
}

// TestChangingSites offers half of what a site can carry, and changes the site. Writes may fail
// while admission adapts, but none after that.
func TestChangingSites(t *testing.T) {
	t.Parallel()
	// No stride has a factor in common with the inner loops, so a sample has all of their values.
	stride := byForm(0, 37, 7, 1)
	cells := 0
	for _, o := range origins {
		for _, c := range changesOf(o.Spec) {
			for _, size := range []int{200, 4 << 10, 64 << 10} {
				for _, role := range []string{"leader", "follower", "async"} {
					cells++
					name := fmt.Sprintf("%s,%s,%dB,%s", o.name, c.name, size, role)
					onStride := stride > 0 && (cells-8)%stride == 0
					if !onStride && !slices.Contains(alwaysSampled, name) {
						continue
					}
					runParallel(t, name, func(t *testing.T) {
						simulate(t, func(t *testing.T) { offerHalf(t, c, size, role) })
					})
				}
			}
		}
	}
}

func offerHalf(t *testing.T, c change, size int, role string) {
	const changed, adapted = time.Second, 11 * time.Second
	end := testenv.Sample(13*time.Second, 16*time.Second)
	s := site.New(t, c.before)
	nodes := s.Start(3)
	if c.byFailure {
		s.Machine(2).Change(c.after)
	}
	rate := min(capacity(c.before, size), capacity(c.after, size)) / 2
	deadline := max(2*time.Second, 10*c.after.Latency())
	p := engine.Proposal{Data: make([]byte, size), Forward: true}
	write := map[string]site.Call{"leader": site.Submit(nodes[0], p), "follower": site.Submit(nodes[1], p), "async": submitAsync(nodes[1], p)}[role]
	load := site.Arrive(rate, end, write.Timeout(deadline))

	<-time.After(changed)
	if !c.byFailure {
		s.Change(c.after)
	} else if err := s.Machine(3).Close(); err != nil {
		t.Error(err)
	}

	writes := load.Wait().From(adapted)
	t.Logf("%.0f writes a second: p50 %v, slowest %v", rate, writes.Quantile(0.5).Round(ms), writes.Quantile(1).Round(ms))
	if failed := writes.Failed(); len(failed) > 0 {
		t.Errorf("%d of %d writes fail, the first with: %v", len(failed), len(writes), failed[0].Err)
	}
}

// TestAboveCapacityWithAsyncFollower: the follower's batches must not fill the leader with work
// for callers that have left.
func TestAboveCapacityWithAsyncFollower(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const perSecond, settled, end, usedMin = 200, 20 * time.Second, time.Minute, 0.55
		s := site.New(t, site.Spec{RoundTrip: ms, SyncTime: ms, ApplyTime: time.Second / perSecond})
		nodes := s.Start(3)
		p := engine.Proposal{Data: make([]byte, 1000), Forward: true}
		direct := site.Arrive(1.25*perSecond, end, site.Submit(nodes[0], p).Timeout(time.Second))
		forwarded := site.Arrive(1.6*perSecond, end, submitAsync(nodes[1], p).Timeout(time.Second))
		writes := append(direct.Wait().From(settled), forwarded.Wait().From(settled)...)
		used := float64(len(writes)-len(writes.Failed())) / (perSecond * (end - settled).Seconds())
		if t.Logf("%.2f of the capacity is answered in time", used); used < usedMin {
			t.Errorf("want at least %v", usedMin)
		}
	})
}

// TestAboveCapacityWithDistantFollower: the leader must leave time for the way to that follower,
// which is longer than the way to its quorum.
func TestAboveCapacityWithDistantFollower(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const perSecond, settled, end = 100, 15 * time.Second, 40 * time.Second
		s := site.New(t, site.Spec{RoundTrip: ms, SyncTime: ms, ApplyTime: time.Second / perSecond})
		s.Machine(2).Link.Set(300*ms, 0)
		write := site.Submit(s.Start(3)[1], engine.Proposal{Data: make([]byte, 1000), Forward: true})
		writes := site.Arrive(2*perSecond, end, write.Timeout(time.Second)).Wait().From(settled)
		used := float64(len(writes)-len(writes.Failed())) / (perSecond * (end - settled).Seconds())
		if t.Logf("%.2f of the capacity is answered in time", used); used < 0.8 {
			t.Error("want at least 0.8")
		}
	})
}

// TestAboveCapacityWithLateCallbacks: they wait for the follower's state machine, which is as slow
// as the leader's and so never catches up.
func TestAboveCapacityWithLateCallbacks(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const perSecond, settled = 100, 15 * time.Second
		end := testenv.Sample(35*time.Second, time.Minute)
		nodes := site.New(t, site.Spec{RoundTrip: 170 * ms, SyncTime: ms, ApplyTime: time.Second / perSecond}).Start(3)
		write := submitAsync(nodes[1], engine.Proposal{Data: make([]byte, 1000), Forward: true})
		writes := site.Arrive(2*perSecond, end, write.Timeout(time.Second)).Wait().From(settled)
		used := float64(len(writes)-len(writes.Failed())) / (perSecond * (end - settled).Seconds())
		if t.Logf("%.2f of the capacity is answered in time", used); used < 0.8 {
			t.Error("want at least 0.8")
		}
	})
}

// TestCatchUpWithSlowSyncs pins a known limit, and its remedy. A frame that has just
// missed a sync waits for two. If that adds over a quarter of the election timeout, the leader
// takes it for a queue on the link. A window that has shrunk to a few frames then stays there, and
// each sync carries only one or two.
func TestCatchUpWithSlowSyncs(t *testing.T) {
	skipInDefaultForm(t, "takes seconds to check a limit in the manual")
	t.Parallel()
	const linkRate, size = 4 * site.MB, 140 << 10
	for timeout, shareMin := range map[time.Duration]float64{time.Second: 0.07, 4 * time.Second: 0.4} {
		runParallel(t, fmt.Sprint(timeout), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				s := site.New(t, site.Spec{RoundTrip: ms, SyncTime: ms, Recycled: true})
				s.Adjust = func(cfg *engine.Config) { cfg.ElectionTimeoutMin = timeout }
				nodes := s.Start(3)
				write := site.Submit(nodes[0], engine.Proposal{Data: make([]byte, size)})
				catchUp := func(writes int) (bytesPerSecond float64) {
					began := time.Now()
					for _, call := range append(slices.Repeat([]site.Call{write}, writes), site.Read(nodes[2])) {
						if err := call(t.Context()); err != nil {
							t.Fatal(err)
						}
					}
					return float64(writes*size) / time.Since(began).Seconds()
				}
				s.Machine(3).Link.Set(ms, linkRate/8) // which shrinks the window
				for range 40 {
					catchUp(4)
				}
				s.Machine(3).Change(site.Spec{RoundTrip: ms, SyncTime: 420 * ms, SyncTail: 0.3, LinkRate: linkRate, Recycled: true})
				share := catchUp(400) / linkRate // enough syncs for their random times to even out
				if t.Logf("it catches up at %.2f of its link", share); share < shareMin {
					t.Errorf("want at least %v", shareMin)
				}
			})
		})
	}
}

// TestHopelessDeadlinesAreNoOverload: some callers of a far follower leave before any answer could
// be back.
func TestHopelessDeadlinesAreNoOverload(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const trip = 150 * ms
		end := testenv.Sample(6*time.Second, 10*time.Second)
		s := site.New(t, site.Spec{RoundTrip: ms, SyncTime: ms, ApplyTime: 50 * us})
		s.Machine(3).Link.Set(trip, 0)
		write := submitAsync(s.Start(3)[2], engine.Proposal{Data: make([]byte, 200), Forward: true})
		defer site.ArriveInCrowds(1000, 16, end, write.Timeout(60*ms)).Wait()
		patient := site.ArriveInCrowds(3000, 16, end, write.Timeout(400*ms)).Wait().From(3 * time.Second)
		if p99 := patient.Quantile(0.99); len(patient.Failed()) > 0 || p99 > trip*4/3 {
			t.Errorf("%d other writes fail, and their p99 is %v", len(patient.Failed()), p99)
		}
	})
}

// TestSeveralFollowersForwardAnOverload pins a known limit, and its remedy. The followers'
// windows never stay full, so only the leader sheds load, and it can't know how long their
// callbacks wait.
func TestSeveralFollowersForwardAnOverload(t *testing.T) {
	skipInDefaultForm(t, "takes seconds to check a limit in the manual")
	t.Parallel()
	const perSecond = 850
	for at, unknownMax := range map[string]float64{"any": 0.33, "leader": 0.04} {
		runParallel(t, at, func(t *testing.T) {
			c := scenario{
				After: site.Spec{RoundTrip: 70 * ms, Jitter: 0.05, SyncTime: 35 * ms, SyncTail: 0.6, Recycled: true},
				Nodes: 5, Groups: 1, LeaderHosts: 1, LastNode: "dead",
				Call: "SubmitAsync", At: at, PerSecond: 1.5 * perSecond, Crowd: 16, Size: 200, Deadline: 610 * ms,
				Settled: 4 * time.Second, End: 44 * time.Second,
			}
			c.narrow("apply", perSecond, c.Size)
			c.Before = c.After
			got := c.run(t, nil)
			if t.Log(got); tallyOf(got.writes).unknown() > unknownMax {
				t.Errorf("want at most %.0f %% unknown", 100*unknownMax)
			}
		})
	}
}
