package sites

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

const (
	us = time.Microsecond
	ms = time.Millisecond
)

// scenario is a site, a load on it, and the events during that load. Its fields are exported so
// that fmt prints durations as such.
type scenario struct {
	// The site changes from Before to After at ChangeAt, or at changeTime if that is 0.
	Before, After site.Spec
	ChangeAt      time.Duration
	Nodes, Groups int
	// LeaderHosts is how many machines lead groups. The last one never does.
	LeaderHosts int
	// LastNode is "far", "slow", "dead", "behind" or empty. No quorum needs that node. One that is
	// behind has paused its state machine for lagTime.
	LastNode string

	// Paused is the part that stands still for Pause at each of PausesAt: "disk", "link" or
	// "apply".
	Paused   string
	Pause    time.Duration
	PausesAt []time.Duration

	// Call is "Submit", "SubmitAsync", "session", "pool", "Propose", "ProposeBatch" or "committed",
	// which answers at the commit. At is "leader", "follower", "last", "any" but the last, or
	// "all".
	Call, At  string
	PerSecond float64
	Size      int
	Deadline  time.Duration
	// Crowd, if not 0, is the number of calls that reach a node at the same moment.
	Crowd int
	// RandomShare is the share of each write that can't be compressed.
	RandomShare float64
	// Hot is the share of the writes that is reserved for the first group.
	Hot float64
	// Period, if not 0, gathers the writes into one burst in each such time.
	Period time.Duration
	// BulkGroups is how many groups, from the last one on, also take writes of BulkSize as fast as
	// they can. These are marked as Bulk unless Unmarked is set.
	BulkGroups, BulkSize int
	Unmarked             bool

	// Read is "linearizable", "lease", "stale" or empty. ReadAt is like At.
	Read, ReadAt   string
	ReadsPerSecond float64
	ReadDeadline   time.Duration

	// Compression and UnappliedBytesMax are the nodes' settings.
	Compression       engine.Compression
	UnappliedBytesMax int

	// Only the calls between Settled and End count.
	Settled, End time.Duration
}

const (
	changeTime = time.Second
	lagTime    = 3 * time.Second
	// bulkStagger is the time between the starts of bulk writes, so that each meets the others'
	// backlog.
	bulkStagger = 2 * time.Second
)

// outcome describes a run of a scenario. Only calls and usage include the time before Settled.
type outcome struct {
	writes, reads site.Results
	// writesAt has the outcomes of the writes by the node that was called.
	writesAt  map[engine.NodeID]tally
	calls     int
	usage     site.Usage
	bulkBytes int64
	// catchUp is how long the last running node took to apply everything, once the load had ended.
	catchUp time.Duration
}

func (o outcome) failing() float64 { return float64(len(o.writes.Failed())) / float64(len(o.writes)) }

func (o outcome) String() string {
	each := func(n int64) float64 { return float64(n) / float64(o.calls) }
	text := fmt.Sprintf("%.1f %% fail, p50 %v, slowest %v, caught up in %v; per write %.2f syncs of %.0f B, %.2f sends of %.0f B",
		100*o.failing(), o.writes.Quantile(0.5).Round(ms), o.writes.Quantile(1).Round(ms), o.catchUp.Round(ms),
		each(o.usage.Syncs), each(o.usage.DiskBytes), each(o.usage.Sends), each(o.usage.SentBytes))
	text += fmt.Sprintf("; %.1f %% unknown", 100*tallyOf(o.writes).unknown())
	if failed := o.writes.Failed(); len(failed) > 0 {
		text += fmt.Sprint("; ", failed[len(failed)/2].Err)
	}
	return text
}

// load makes the scenario's calls, and returns when all have ended.
func (c scenario) load(t *testing.T, s *site.Site, groups [][]*engine.Raft) (o outcome) {
	o.writesAt = map[engine.NodeID]tally{}
	write := c.writeTo(t, groups, o.writesAt)
	before := s.Usage()

	writes := site.ArriveInCrowds(c.PerSecond, max(1, c.Crowd), c.End, write)
	reads := &site.Load{}
	if c.Read != "" {
		reads = site.Arrive(c.ReadsPerSecond, c.End, c.spread(groups, c.ReadAt, 1, c.readAt))
	}
	awaitBulk := c.startBulk(t, groups)
	c.disturb(t, s)

	all := writes.Wait()
	o.writes, o.calls = all.From(c.Settled), len(all)
	o.reads = reads.Wait().From(c.Settled)
	o.bulkBytes = awaitBulk()
	o.usage = s.Usage().Since(before)
	return o
}

// newSite returns the site without nodes. adjust is as for [scenario.run].
func (c scenario) newSite(t *testing.T, adjust func(*engine.Config)) *site.Site {
	s := site.New(t, c.Before)
	s.Adjust = func(cfg *engine.Config) {
		cfg.Compression = c.Compression
		cfg.UnappliedBytesMax = c.UnappliedBytesMax
		cfg.LeaseReads = c.Read == "lease"
		if adjust != nil {
			adjust(cfg)
		}
	}
	return s
}

// start returns the members of each group.
func (c scenario) start(t *testing.T, s *site.Site) [][]*engine.Raft {
	if c.Groups == 1 {
		return [][]*engine.Raft{s.Start(engine.NodeID(c.Nodes))}
	}
	groups := s.StartGroups(engine.NodeID(c.Nodes), c.Groups)
	spreadLeaders(t, groups, c.LeaderHosts)
	return groups
}

// disturb changes and pauses the site, and returns after the last pause.
func (c scenario) disturb(t *testing.T, s *site.Site) {
	began := time.Now()
	<-time.After(cmp.Or(c.ChangeAt, changeTime))
	s.Change(c.After)
	last, spec := s.Machine(engine.NodeID(c.Nodes)), c.After
	switch c.LastNode {
	case "far":
		spec.RoundTrip += 120 * ms
	case "slow":
		spec.SyncTime += 60 * ms
	case "behind":
		last.Cost.Stall(lagTime)
	case "dead":
		if err := last.Close(); err != nil {
			t.Error(err)
		}
	}
	last.Change(spec)

	for _, at := range c.PausesAt {
		<-time.After(at - time.Since(began))
		for _, m := range s.Machines() {
			switch c.Paused {
			case "disk":
				m.Disk.Stall()
				time.AfterFunc(c.Pause, m.Disk.Resume)
			case "link":
				m.Link.Pause(c.Pause)
			case "apply":
				m.Cost.Stall(c.Pause)
			}
		}
	}
}

// startBulk starts the bulk writes. Its result waits for their end, and returns the bytes that were
// written between Settled and End.
func (c scenario) startBulk(t *testing.T, groups [][]*engine.Raft) (await func() int64) {
	const waitingBytes = 6 << 20 // several seconds of work on these sites
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), c.End)
	var clients sync.WaitGroup
	var written atomic.Int64
	for i := range c.BulkGroups {
		g := c.Groups - 1 - i
		write := site.Submit(groups[g][g%c.LeaderHosts], engine.Proposal{Data: make([]byte, c.BulkSize), Bulk: !c.Unmarked})
		for range waitingBytes / c.BulkSize {
			clients.Go(func() {
				<-time.After(time.Duration(i) * bulkStagger)
				for write(ctx) == nil {
					if time.Since(began) > c.Settled {
						written.Add(int64(c.BulkSize))
					}
				}
			})
		}
	}
	return func() int64 {
		defer cancel()
		clients.Wait()
		return written.Load()
	}
}

func newDice(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0x517e5)) }

func oneOf[T any](d *rand.Rand, values ...T) T { return values[d.IntN(len(values))] }

// spreadLeaders lets the first hosts lead the groups in turn.
func spreadLeaders(t *testing.T, groups [][]*engine.Raft, hosts int) (leaders []*engine.Raft) {
	for g, members := range groups {
		leader := members[g%hosts]
		if leader != members[0] {
			if err := members[0].TransferLeadership(t.Context(), leader.NodeID()); err != nil {
				t.Fatal(err)
			}
		}
		if err := site.Read(leader)(t.Context()); err != nil {
			t.Fatal(err)
		}
		leaders = append(leaders, leader)
	}
	return leaders
}
