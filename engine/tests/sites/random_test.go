package sites

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

const (
	// recoveryTime is how long writes may fail after a pause or a change of the site.
	recoveryTime = 10 * time.Second
	// slackMin is by how much the manual asks a deadline to exceed the time of a single write.
	slackMin = 100 * ms
)

// run runs the scenario in virtual time. adjust changes each node's configuration, and may be nil.
func (c scenario) run(t *testing.T, adjust func(*engine.Config)) (o outcome) {
	simulate(t, func(t *testing.T) {
		s := c.newSite(t, adjust)
		groups := c.start(t, s)
		o = c.load(t, s, groups)

		last, ended := groups[0][c.Nodes-1], time.Now()
		if c.LastNode == "dead" {
			last = groups[0][c.Nodes-2]
		}
		if err := site.Read(last).Timeout(time.Minute)(t.Context()); err != nil {
			t.Errorf("node %d does not catch up: %v", last.NodeID(), err)
		}
		o.catchUp = time.Since(ended)
	})
	return o
}

// eachSeed runs a test for the given number of seeds. To repeat one, add -sites.seed N -run
// 'Test.../^N$'.
func eachSeed(t *testing.T, seeds int, test func(*testing.T, *rand.Rand)) {
	for seed := *seedFlag; seed < *seedFlag+uint64(seeds); seed++ {
		runParallel(t, fmt.Sprint(seed), func(t *testing.T) { test(t, newDice(seed)) })
	}
}

// drawSite returns a steady site with one group and ample capacity, and a way to write to it.
func drawSite(d *rand.Rand) scenario {
	spec := site.Spec{
		RoundTrip: oneOf(d, ms, 4*ms, 25*ms, 70*ms, 140*ms), Jitter: oneOf(d, 0, 0.05, 0.2, 0.5),
		SyncTime: oneOf(d, ms/2, 3*ms, 12*ms, 35*ms), SyncTail: oneOf(d, 0, 0.3, 0.6, 1),
		LinkRate: 400 * site.MB, DiskRate: 400 * site.MB, ApplyTime: 10 * us, Recycled: true,
	}
	c := scenario{
		Before: spec, After: spec, Nodes: oneOf(d, 3, 3, 5), Groups: 1, LeaderHosts: 1,
		LastNode: oneOf(d, "", "", "", "far", "slow", "dead"), At: oneOf(d, "leader", "follower", "any"),
		Call: oneOf(d, "Submit", "Submit", "SubmitAsync", "SubmitAsync", "session"), PerSecond: 120, Size: oneOf(d, 200, 2000, 8000, 24000),
	}
	if c.At == "leader" {
		c.Call = oneOf(d, c.Call, c.Call, "Propose", "ProposeBatch")
	}
	return c
}

// narrow lets a link, a disk or the state machine carry only perSecond writes of size bytes each
// second.
func (c *scenario) narrow(part string, perSecond float64, size int) {
	bytes := perSecond * float64(size+headerBytes)
	switch part {
	case "link":
		c.After.LinkRate = bytes * float64(c.Nodes-1)
		if c.LastNode == "dead" {
			c.After.LinkRate -= bytes
		}
	case "disk":
		c.After.DiskRate = bytes
	case "apply":
		c.After.ApplyTime = time.Duration(float64(time.Second) / perSecond)
	}
}

// drawLimit makes the load use a share of the capacity.
func (c *scenario) drawLimit(d *rand.Rand, used float64) {
	part := oneOf(d, "link", "disk", "apply")
	if part != "apply" {
		c.Size = max(c.Size, 8000) // or heartbeats and padding would take much of the bandwidth
	}
	c.narrow(part, c.PerSecond/used, c.Size)
}

// singleWrite returns about how long a write takes on the idle site.
func (c *scenario) singleWrite() time.Duration {
	s := c.After
	trip := s.RoundTrip.Seconds()*(1+s.Jitter) + float64(c.Size*(c.Nodes-1))/s.LinkRate
	if c.At != "leader" {
		trip *= 2
	}
	sync := s.SyncTime.Seconds()*(1+s.SyncTail) + float64(c.Size)/s.DiskRate
	return time.Duration((trip+sync)*float64(time.Second)).Round(ms) + s.ApplyTime
}

func drawBelowCapacity(d *rand.Rand) scenario {
	c := drawSite(d)
	if c.Groups = oneOf(d, 1, 1, 1, 3, 8); c.Groups > 1 {
		c.LeaderHosts, c.Hot = oneOf(d, 1, c.Nodes-1), oneOf(d, 0, 0.5, 0.9)
	}
	if d.IntN(3) == 0 {
		change := oneOf(d, changesOf(c.Before)...)
		c.Before, c.After = change.before, change.after
		// On the longest paths, more would exceed the election timeout.
		c.After.Jitter, c.After.SyncTail = min(c.After.Jitter, 0.05), min(c.After.SyncTail, 0.3)
	}
	if d.IntN(2) == 0 {
		c.drawLimit(d, oneOf(d, 0.2, 0.4, 0.6))
	}
	c.Period = oneOf(d, 0, 0, 0, 400*ms)
	single := c.singleWrite()
	c.Deadline = oneOf(d, single+slackMin, single*3/2+slackMin, 2*single+2*slackMin, 4*single+5*slackMin)

	c.Paused, c.Pause = oneOf(d, "disk", "link", "apply"), oneOf(d, 300*ms, 550*ms, 800*ms)
	c.Pause = min(c.Pause, 850*ms-c.After.Latency()*3/2) // a longer one would depose the leader
	at := changeTime
	for range d.IntN(4) {
		at += oneOf(d, time.Second, 2*time.Second, 3*time.Second)
		c.PausesAt = append(c.PausesAt, at)
	}
	c.Settled = at + c.Pause + recoveryTime
	c.End = c.Settled + 6*time.Second
	return c
}

// TestBelowCapacity compares random sites with their controls, which have no admission window.
func TestBelowCapacity(t *testing.T) {
	t.Parallel()
	eachSeed(t, byForm(2, 10, 100, 600), func(t *testing.T, d *rand.Rand) {
		c := drawBelowCapacity(d)
		if reflect.DeepEqual(c, lateProbeSite) {
			t.Skip("TestLateProbe has this very site")
		}
		c.checkAgainstControl(t)
	})
}

// lateProbeSite has a path that grows to just below the window's target, so that no frame is late.
// Only a periodic probe finds out, after recoveryTime.
var lateProbeSite = scenario{
	Before: site.Spec{
		RoundTrip: 140 * ms, Jitter: 0.2, SyncTime: 35 * ms, SyncTail: 1,
		LinkRate: 400 * site.MB, DiskRate: 400 * site.MB, ApplyTime: 10 * us, Recycled: true,
	},
	After: site.Spec{
		RoundTrip: 420 * ms, Jitter: 0.05, SyncTime: 35 * ms, SyncTail: 0.3,
		LinkRate: 400 * site.MB, DiskRate: 400 * site.MB, ApplyTime: 10 * us, Recycled: true,
	},
	Nodes: 3, Groups: 3, LeaderHosts: 2, LastNode: "dead",
	Paused: "disk", Pause: 167_485 * us, PausesAt: []time.Duration{4 * time.Second},
	Call: "session", At: "leader", PerSecond: 120, Size: 8000, Deadline: 830_515 * us,
	Settled: 14_167_485 * us, End: 20_167_485 * us,
}

// TestLateProbe pins a known limit. A probe drains the window. The writes that wait
// meanwhile take two paths, which exceeds their deadline, and refusals may follow.
func TestLateProbe(t *testing.T) {
	t.Parallel()
	c := lateProbeSite
	c.End = c.Settled + 20*time.Second
	lost := float64(len(c.run(t, nil).writes.Failed())) / c.PerSecond
	if t.Logf("the writes of %.1f s fail", lost); lost > 5 {
		t.Error("want at most 5 s")
	}
}

// TestRefusalsEndAfterPauses: the path takes more than half of the deadline, and is nearly idle.
func TestRefusalsEndAfterPauses(t *testing.T) {
	t.Parallel()
	spec := site.Spec{RoundTrip: 130 * ms, SyncTime: 2 * ms}
	for _, call := range []string{"Submit", "SubmitAsync"} {
		scenario{
			Before: spec, After: spec, Nodes: 3, Groups: 1, LeaderHosts: 1,
			Paused: "disk", Pause: 800 * ms, PausesAt: []time.Duration{2 * time.Second, 4 * time.Second},
			Call: call, At: "follower", PerSecond: 150, Size: 2000, Deadline: 450 * ms,
			Settled: 15 * time.Second, End: 20 * time.Second,
		}.checkAgainstControl(t)
	}
}

// TestSlowSyncsAreNoOverload: some writes miss their deadline at any load, since the syncs vary or
// have become slower. The disk has ample bandwidth.
func TestSlowSyncsAreNoOverload(t *testing.T) {
	t.Parallel()
	varying := site.Spec{RoundTrip: 25 * ms, SyncTime: 35 * ms, SyncTail: 1}
	fast, slow := site.Spec{RoundTrip: 140 * ms, SyncTime: 3 * ms}, site.Spec{RoundTrip: 140 * ms, SyncTime: 140 * ms, SyncTail: 0.3}
	for name, c := range map[string]scenario{
		"varying": {Before: varying, After: varying, Deadline: 280 * ms},
		"slower":  {Before: fast, After: slow, Deadline: 560 * ms},
	} {
		c.Nodes, c.Groups, c.LeaderHosts, c.LastNode = 3, 1, 1, "far"
		c.Call, c.At, c.PerSecond, c.Size = "Submit", "any", 120, 8000
		c.Settled, c.End = changeTime+recoveryTime, 2*recoveryTime
		runParallel(t, name, func(t *testing.T) {
			if name == "slower" {
				skipInDefaultForm(t, "TestChangingSites slows the syncs too")
			}
			c.checkAgainstControl(t)
		})
	}
}

// TestLongerPathIsNoOverload: the window of a follower is nearly full after the change, but never
// for long enough to probe. Some orders of arrivals start refusals, which must end.
func TestLongerPathIsNoOverload(t *testing.T) {
	skipInDefaultForm(t, "TestChangingSites lengthens the path of a follower too")
	t.Parallel()
	c := scenario{
		Before: site.Spec{RoundTrip: 25 * ms, SyncTime: 12 * ms, Jitter: 0.05, Recycled: true}, Nodes: 3, Groups: 1, LeaderHosts: 1,
		Call: "Submit", At: "follower", PerSecond: 60, Size: 24000, Deadline: 550 * ms,
		Settled: changeTime + recoveryTime, End: 16 * time.Second,
	}
	c.After = c.Before
	c.After.RoundTrip = 210 * ms
	var all outcome
	for range 5 {
		all.writes = append(all.writes, c.run(t, nil).writes...)
		c.End += ms // which gives other arrivals
	}
	if t.Logf("%.1f %% of the writes fail", 100*all.failing()); all.failing() > 0.01 {
		t.Error("want at most one in a hundred")
	}
}

// checkAgainstControl fails if admission costs more than one write in a hundred.
func (c scenario) checkAgainstControl(t *testing.T) {
	const excessMax, runsMax = 0.01, 6
	t.Logf("%+v", c)
	// Where jitter alone makes writes late, two runs differ by more than that. So a site fails only
	// if all six runs with a window are worse than all six without; a median of three would fail by
	// chance. It returns early only once further runs can't change that verdict.
	best, worstControl := 1.0, 0.0
	for range runsMax {
		got := c.run(t, nil)
		t.Log("with a window:", got)
		if best = min(best, got.failing()); best <= worstControl+excessMax {
			return
		}
		control := c.run(t, testbed.AdmitAll)
		t.Log("control:", control)
		if worstControl = max(worstControl, control.failing()); best <= worstControl+excessMax {
			return
		}
		c.End += ms // which gives other arrivals
	}
	t.Errorf("%.1f %% of the writes fail, and %.1f %% without a window", 100*best, 100*worstControl)
}

// usualShare is the share of its capacity that an overloaded site answers in time, at least.
const usualShare = 0.78

// TestAboveCapacity offers random sites more than they can carry. It bounds each site, and their
// average.
func TestAboveCapacity(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var sum, sites float64
	t.Cleanup(func() { // after the parallel subtests
		if t.Logf("%.2f of the capacity is answered in time", sum/sites); sites > 1 && sum/sites < usualShare {
			t.Errorf("want at least %v on average", usualShare)
		}
	})
	eachSeed(t, byForm(4, 6, 40, 200), func(t *testing.T, d *rand.Rand) {
		c, used := drawSite(d), oneOf(d, 1.5, 2, 3)
		c.PerSecond = 200
		c.drawLimit(d, used)
		c.Before = c.After
		c.Deadline = max(oneOf(d, 400*ms, time.Second, 2*time.Second), 3*c.singleWrite())
		c.Settled, c.End = recoveryTime, 2*recoveryTime
		t.Logf("%+v", c)
		shareMin, runs := c.shareBound()
		if runs > 3 && *seedFlag == 0 {
			skipInDefaultForm(t, "this site needs a dozen runs or more")
		}
		share := c.meanShare(t, used, runs)
		if share < shareMin {
			t.Errorf("%.2f of the capacity is answered in time, want at least %v", share, shareMin)
		}
		mu.Lock()
		defer mu.Unlock()
		sum, sites = sum+share, sites+1
	})
}

// meanShare returns the share of the capacity that is answered in time, averaged over the runs. The
// load is used times the capacity.
func (c scenario) meanShare(t *testing.T, used float64, runs int) float64 {
	var sum float64
	for run := range runs {
		got := c.withArrivals(run).run(t, nil)
		share := used * (1 - got.failing())
		t.Logf("%.2f of the capacity: %v", share, got)
		sum += share
	}
	return sum / float64(runs)
}

// shareBound returns the bound for [scenario.meanShare], and the number of runs to average. Sites
// whose runs vary more get more runs.
//
// It pins one of the manual's known limits: if followers forward an overload to a full link or
// disk, the worst sites average 0.6, or 0.4 on a full link with one of three nodes down. The bounds
// are lower only to allow for chance. Without admission, the share falls to zero.
func (c scenario) shareBound() (shareMin float64, runs int) {
	isApplyLimit := c.After.ApplyTime > ms
	switch {
	case c.At == "leader" || isApplyLimit:
		return 0.7, 1
	case c.At == "any" && c.Nodes == 3 && c.LastNode == "dead" && c.After.LinkRate < c.After.DiskRate:
		// Single runs of seeds 15 and 147 range from 0 to 1, with a standard deviation of 0.3.
		return 0.2, 16
	case c.After.RoundTrip < 70*ms:
		return 0.5, 3
	}
	// Single runs of seed 0 have a standard deviation of 0.25.
	return 0.45, 12
}

// TestAboveCapacityWithTightDeadline: a queue of half the path would make every write late.
func TestAboveCapacityWithTightDeadline(t *testing.T) {
	t.Parallel()
	const perSecond = 125
	c := scenario{
		After: site.Spec{RoundTrip: 250 * ms, SyncTime: 3 * ms}, Nodes: 3, Groups: 1, LeaderHosts: 1,
		Call: "Submit", At: "leader", PerSecond: 2 * perSecond, Size: 16000, Deadline: 380 * ms,
		Settled: 12 * time.Second, End: 28 * time.Second,
	}
	c.narrow("link", perSecond, c.Size)
	c.Before = c.After
	if got := c.run(t, nil); 2*(1-got.failing()) < 0.3 {
		t.Errorf("%v, want at least 0.3 of the capacity in time", got)
	}
}

// TestMildOverloadWithShortDeadline: callers leave the queue so soon that it is often empty, and a
// full window makes all others late.
func TestMildOverloadWithShortDeadline(t *testing.T) {
	t.Parallel()
	const perSecond, used = 180, 1.1
	c := scenario{
		After: site.Spec{RoundTrip: ms, SyncTime: 3 * ms, Recycled: true}, Nodes: 3, Groups: 1, LeaderHosts: 1,
		Call: "Submit", At: "leader", PerSecond: used * perSecond, Size: 8000, Deadline: 120 * ms,
		Settled: 8 * time.Second, End: 24 * time.Second,
	}
	c.narrow("disk", perSecond, c.Size)
	c.Before = c.After
	got := c.run(t, nil)
	if t.Log(got); used*(1-got.failing()) < 0.6 {
		t.Error("want at least 0.6 of the capacity in time")
	}
}

// TestBulkInSeveralGroupsOnAChangingPath: the groups must find a longer path, although each sees
// only frames that have waited behind the others. A narrower link must not pass for one.
func TestBulkInSeveralGroupsOnAChangingPath(t *testing.T) {
	t.Parallel()
	const bytesPerSecond = 2 * site.MB
	for name, change := range map[string]func(before, after *site.Spec){
		"longer round trip": func(_, after *site.Spec) { after.RoundTrip = 300 * ms },
		"longer syncs":      func(_, after *site.Spec) { after.SyncTime = 120 * ms },
		"narrower link":     func(before, _ *site.Spec) { before.LinkRate *= 5 },
	} {
		runParallel(t, name, func(t *testing.T) {
			if name == "longer syncs" {
				skipInDefaultForm(t, "a longer round trip lengthens the path too")
			}
			c := scenario{
				After: site.Spec{RoundTrip: 4 * ms, SyncTime: 3 * ms, Recycled: true}, ChangeAt: 10 * time.Second,
				Nodes: 3, Groups: 5, LeaderHosts: 1, BulkGroups: 4, BulkSize: 32 << 10,
				Call: "Submit", At: "leader", PerSecond: 20, Size: 200, Deadline: 2 * time.Second,
			}
			c.narrow("link", bytesPerSecond/float64(c.BulkSize), c.BulkSize)
			c.Before = c.After
			change(&c.Before, &c.After)
			c.Settled = c.ChangeAt + recoveryTime
			c.End = c.Settled + 2*recoveryTime
			c.checkBulk(t, bytesPerSecond)
		})
	}
}

func (c scenario) checkBulk(t *testing.T, bytesPerSecond float64) {
	got := c.run(t, nil)
	share := float64(got.bulkBytes) / bytesPerSecond / (c.End - c.Settled).Seconds()
	if t.Logf("%+v\nbulk writes get %.2f of the capacity: %v", c, share, got); got.failing() > 0.01 || share < 0.7 {
		t.Error("want at least 0.7, and no more than one small write in a hundred to fail")
	}
}

// TestBulkInSeveralGroups: they share a link or a disk. If each took the backlog of the others for
// distance, all would grow, and small writes would wait for seconds.
func TestBulkInSeveralGroups(t *testing.T) {
	skipInDefaultForm(t, "TestBulkInSeveralGroupsOnAChangingPath has the same checks")
	t.Parallel()
	eachSeed(t, byForm(0, 3, 16, 100), func(t *testing.T, d *rand.Rand) {
		const bytesPerSecond = 2 * site.MB
		c := drawSite(d)
		c.BulkGroups, c.BulkSize = oneOf(d, 2, 4, 6), oneOf(d, 8<<10, 32<<10, 64<<10)
		c.Groups, c.LeaderHosts = c.BulkGroups+1, oneOf(d, 1, c.Nodes-1)
		c.narrow(oneOf(d, "link", "disk"), bytesPerSecond/float64(c.BulkSize), c.BulkSize)
		c.Before = c.After
		c.PerSecond, c.Size = 20, 200
		c.Deadline = 2*time.Second + 4*c.singleWrite()
		c.Settled = time.Duration(c.BulkGroups) * bulkStagger
		c.End = c.Settled + 2*recoveryTime
		c.checkBulk(t, bytesPerSecond)
	})
}
