package sites

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// serviceKinds are taken in turn, so that even a small sample has each. Those at odd positions are
// above capacity.
var serviceKinds = []struct {
	name string
	draw func(*rand.Rand) scenario
}{
	{"disturbed", drawDisturbed},
	{"overloaded", drawOverloaded},
	{"crowded", drawCrowded},
	{"overloaded from all nodes", drawOverloadedFromAll},
	{"lagging", drawLagging},
	{"overloaded", drawOverloaded},
	{"beside bulk", drawBesideBulk},
	{"ingesting", drawIngesting},
}

// drawService returns a random site with the calls and settings of a busy service.
func drawService(seed uint64) (kind string, c scenario) {
	k := serviceKinds[seed%uint64(len(serviceKinds))]
	c = k.draw(newDice(seed))
	if c.Call == "committed" {
		c.At = "leader" // a forwarded write can't report its commit
	}
	return k.name, c
}

// withArrivals returns the same scenario, with other arrivals for each run.
func (c scenario) withArrivals(run int) scenario {
	c.End += time.Duration(run) * ms
	return c
}

// drawClients adds the pool, answers at commit, reads and compression to a site.
func (c *scenario) drawClients(d *rand.Rand) {
	c.Call = oneOf(d, c.Call, c.Call, "Submit", "pool", "pool", "committed")
	c.Read, c.ReadAt = oneOf(d, "linearizable", "lease", "stale"), oneOf(d, "leader", "follower", "any")
	c.ReadsPerSecond = 30
	c.Compression = oneOf(d, engine.CompressionNone, engine.CompressionNone, engine.CompressionS2, engine.CompressionZstd)
	// If writes shrank much, a link or a disk would no longer be the limit that was drawn.
	c.RandomShare = 0.8
}

// drawSteadyService returns a site with ample capacity and small writes, which come in crowds.
func drawSteadyService(d *rand.Rand) scenario {
	c := drawSite(d)
	c.drawClients(d)
	if c.Call == "session" {
		c.Call = "pool" // one session can't serve a crowd
	}
	c.Size, c.Crowd = 200, oneOf(d, 4, 8, 16)
	return c
}

// shortenPath mostly puts the nodes in one zone, with fast disks. Reads then take many rounds, and
// a far node is at its greatest disadvantage.
func (c *scenario) shortenPath(d *rand.Rand) {
	if d.IntN(4) > 0 {
		c.After.RoundTrip, c.After.SyncTime = oneOf(d, ms/2, ms), oneOf(d, ms/2, 3*ms)
	}
}

// drawDeadlines completes a site that doesn't change.
func (c *scenario) drawDeadlines(d *rand.Rand) {
	c.Before = c.After
	c.Deadline = max(oneOf(d, 400*ms, time.Second, 2*time.Second), 3*c.singleWrite())
	c.ReadDeadline = oneOf(d, 300*ms, time.Second) + 3*c.After.Latency()
}

// drawDisturbed returns a site of TestBelowCapacity, with its groups, changes and pauses.
func drawDisturbed(d *rand.Rand) scenario {
	c := drawBelowCapacity(d)
	c.drawClients(d)
	c.ReadDeadline = c.Deadline + 3*c.After.Latency()
	return c
}

// drawCrowded returns an idle site whose long path keeps up to thousands of calls in flight.
func drawCrowded(d *rand.Rand) scenario {
	c := drawSteadyService(d)
	c.After.RoundTrip, c.After.Jitter = oneOf(d, 70*ms, 140*ms, 200*ms), min(c.After.Jitter, 0.05)
	if d.IntN(2) > 0 {
		c.Call, c.At = "pool", "follower" // which keeps the most sessions busy
	}
	c.PerSecond, c.Crowd = oneOf(d, 2000., 4000, 5000), 4*c.Crowd
	c.drawDeadlines(d)
	c.Settled, c.End = 5*time.Second, 8*time.Second
	return c
}

// drawLagging returns a site with readers at a follower that has little capacity to catch up with.
func drawLagging(d *rand.Rand) scenario {
	c := drawSteadyService(d)
	c.LastNode, c.ReadAt = "behind", "last"
	c.Read, c.ReadsPerSecond = oneOf(d, c.Read, "stale", "stale"), oneOf(d, 150., 300)
	c.shortenPath(d)
	c.Size, c.Crowd = oneOf(d, 2000, 16000), 1
	c.PerSecond = 80
	c.narrow("apply", c.PerSecond/oneOf(d, 0.8, 0.9), c.Size)
	c.drawDeadlines(d)
	c.Settled, c.End = changeTime+lagTime, 14*time.Second
	return c
}

// drawBesideBulk returns a site with many readers, whose state machines are busy with bulk writes.
func drawBesideBulk(d *rand.Rand) scenario {
	c := drawSteadyService(d)
	c.shortenPath(d)
	c.Read = oneOf(d, c.Read, "linearizable")
	c.BulkGroups, c.BulkSize = 1, 4<<10
	c.narrow("apply", oneOf(d, 500., 1500), c.BulkSize)
	c.ReadsPerSecond = oneOf(d, 1000., 2500)
	c.drawDeadlines(d)
	c.Settled, c.End = 2*time.Second, 5*time.Second
	return c
}

// drawOverload offers a site more than one of its parts can carry.
func (c *scenario) drawOverload(d *rand.Rand, part string) {
	c.PerSecond = 80 * float64(c.Crowd)
	switch part {
	case "link":
		c.Size = 16000 / c.Crowd // or heartbeats would take much of the bandwidth
	case "disk":
		c.Size = 32000 / c.Crowd // likewise for padding
	}
	c.narrow(part, c.PerSecond/oneOf(d, 1.5, 2, 3), c.Size)
	c.drawDeadlines(d)
	c.Settled, c.End = 6*time.Second, 16*time.Second
}

func drawOverloaded(d *rand.Rand) scenario {
	c := drawSteadyService(d)
	c.drawOverload(d, oneOf(d, "link", "link", "disk", "apply"))
	return c
}

// drawOverloadedFromAll returns a site on which a far follower competes with the other nodes.
func drawOverloadedFromAll(d *rand.Rand) scenario {
	c := drawSteadyService(d)
	c.LastNode, c.At = "far", "all"
	c.shortenPath(d)
	c.Call = oneOf(d, "Submit", "Submit", "SubmitAsync", "pool")
	c.drawOverload(d, oneOf(d, "link", "disk", "apply", "apply"))
	return c
}

// drawIngesting returns a site that commits compressible writes faster than it applies them. Its
// memory limit is low, so that a short run reaches it.
func drawIngesting(d *rand.Rand) scenario {
	c := drawSteadyService(d)
	c.Call = oneOf(d, c.Call, "committed", "committed")
	c.Compression = oneOf(d, c.Compression, engine.CompressionS2)
	c.Size, c.RandomShare = 32000/c.Crowd, oneOf(d, 0.1, 0.3)
	c.UnappliedBytesMax = oneOf(d, 2<<20, 8<<20)
	c.drawOverload(d, "apply")
	c.Settled, c.End = 4*time.Second, 10*time.Second
	return c
}

// TestServicesBelowCapacity needs no release. Its control has no admission window, and calls Submit
// instead of the pool. Only the kinds of service that leave ample capacity can match that.
func TestServicesBelowCapacity(t *testing.T) {
	t.Parallel()
	for seed := *seedFlag; seed < *seedFlag+uint64(byForm(1, 16, 32, 96)); seed++ {
		kind, c := drawService(seed)
		if kind != "disturbed" && kind != "crowded" {
			continue
		}
		control := c
		if c.Call == "pool" {
			control.Call = "Submit"
		}
		runParallel(t, fmt.Sprint(seed), func(t *testing.T) {
			t.Logf("%s: %+v", kind, c)
			for _, line := range confirmed(func(run int) findings {
				got := c.figuresOf(c.withArrivals(run).run(t, nil))
				want := c.figuresOf(control.withArrivals(run).run(t, testbed.AdmitAll))
				t.Logf("%+v\ncontrol: %+v", got, want)
				found := got.worseThan(want)
				// The control reads in the same way, so it would share a fault of the reads.
				found.compareDone("reads in time", got.Reads, tally{Calls: 1, Done: 1}, 0)
				return found
			}) {
				t.Error(line)
			}
		})
	}
}

// confirmingRuns is the number of runs in which a figure must be worse. If a site has a good and a
// bad mode, equal versions fail at most one comparison in four, and so all six once in 4,000.
const confirmingRuns = 6

// confirmed repeats a comparison. It returns a line for each figure that is worse in every run, and
// by more than its margin in most.
func confirmed(compare func(run int) findings) (lines []string) {
	found := compare(0)
	suspects := slices.Sorted(maps.Keys(found))
	values, unclearRuns := map[string][]string{}, map[string]int{}
	for run := 0; run < confirmingRuns && len(suspects) > 0; run++ {
		if run > 0 {
			found = compare(run)
		}
		for name, f := range found {
			values[name] = append(values[name], f.values)
			if !f.isClear {
				unclearRuns[name]++
			}
		}
		suspects = slices.DeleteFunc(suspects, func(name string) bool {
			_, isWorse := found[name]
			return !isWorse || 2*unclearRuns[name] >= confirmingRuns
		})
	}
	for _, name := range suspects {
		lines = append(lines, name+": "+strings.Join(values[name], ", "))
	}
	return lines
}

func TestOnlyRepeatedFindingsAreConfirmed(t *testing.T) {
	got := confirmed(func(run int) findings {
		found := findings{"mostly clear": {"a", run >= 2}, "half clear": {"b", run < 3}}
		if run < confirmingRuns-1 {
			found["not every time"] = finding{"c", true}
		}
		return found
	})
	if want := []string{"mostly clear: a, a, a, a, a, a"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
