package sites

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// trial is a site on which one load is measured.
type trial struct {
	*site.Site
	t    *testing.T
	spec site.Spec
}

// latency has quantiles as multiples of the least time that the network and the disk allow.
type latency struct{ p50, p99 float64 }

func latencyOf(results site.Results, least time.Duration) latency {
	return latency{float64(results.Quantile(0.5)) / float64(least), float64(results.Quantile(0.99)) / float64(least)}
}

// duration returns a time that has enough calls at a rate, and enough commits.
func (x trial) duration(perSecond float64) time.Duration {
	calls := min(600, 6*perSecond)
	return max(time.Duration(calls/perSecond*float64(time.Second)), 12*x.spec.Latency())
}

// measure leaves out the first quarter of a load, in which the leader learns the site.
func (x trial) measure(l *site.Load, d, least time.Duration) latency {
	results := l.Wait()
	if failed := results.Failed(); len(failed) > 0 {
		x.t.Errorf("%d calls failed, the first with: %v", len(failed), failed[0].Err)
	}
	return latencyOf(results.From(d/4), least)
}

func (x trial) arrive(perSecond float64, c site.Call, least time.Duration) latency {
	d := x.duration(perSecond)
	return x.measure(site.Arrive(perSecond, d, c), d, least)
}

func (x trial) repeat(clients int, pause time.Duration, c site.Call, least time.Duration) latency {
	d := 40 * (least + pause)
	return x.measure(site.Repeat(clients, pause, d, c), d, least)
}

func write(r *engine.Raft) site.Call {
	return site.Submit(r, engine.Proposal{Data: make([]byte, 128), Forward: r.NodeID() != 1})
}

// setup starts a cluster. It returns a call, and the least time that this can take.
type setup func(trial) (site.Call, time.Duration)

func independent(perSecond float64, start setup) func(trial) latency {
	return func(x trial) latency {
		call, least := start(x)
		return x.arrive(perSecond, call, least)
	}
}

func waiting(clients int, pause time.Duration, start setup) func(trial) latency {
	return func(x trial) latency {
		call, least := start(x)
		return x.repeat(clients, pause, call, least)
	}
}

func atLeader(x trial) (site.Call, time.Duration) { return write(x.Start(3)[0]), x.spec.Latency() }

func atFollower(x trial) (site.Call, time.Duration) {
	return write(x.Start(3)[1]), x.spec.Latency() + x.spec.RoundTrip
}

func fiveNodes(x trial) (site.Call, time.Duration) { return write(x.Start(5)[0]), x.spec.Latency() }

func withWitness(x trial) (site.Call, time.Duration) {
	x.Adjust = func(cfg *engine.Config) { cfg.Witness = cfg.NodeID == 3 }
	open := func(id engine.NodeID) *engine.Raft { return x.Machine(id).Open(&site.Counter{Cost: &site.Cost{}}) }
	leader := open(1)
	x.Form(leader, open(2), x.Machine(3).Open(nil))
	return write(leader), x.spec.Latency()
}

func deadFollower(x trial) (site.Call, time.Duration) {
	defer x.Machine(3).Link.Cut()
	return atLeader(x)
}

func slowFollower(x trial) (site.Call, time.Duration) {
	x.Machine(3).Change(site.Spec{RoundTrip: 80 * ms, SyncTime: 20 * ms})
	return atLeader(x)
}

func smallSegments(x trial) (site.Call, time.Duration) {
	x.Adjust = func(cfg *engine.Config) { cfg.SegmentBytes = 64 << 10 }
	return atLeader(x)
}

func inSession(x trial) (site.Call, time.Duration) {
	leader := x.Start(3)[0]
	session, err := leader.OpenSession(x.t.Context())
	if err != nil {
		x.t.Fatal(err)
	}
	return func(ctx context.Context) error {
		_, err := leader.Submit(ctx, engine.Proposal{Data: make([]byte, 128), Session: session})
		return err
	}, x.spec.Latency()
}

func barriers(x trial) (site.Call, time.Duration) {
	leader := x.Start(3)[0]
	return func(ctx context.Context) error {
		_, err := leader.Barrier(ctx)
		return err
	}, x.spec.Latency()
}

// diskCounter makes the node treat a counter as a state on disk.
type diskCounter struct {
	site.Counter
	last engine.LogID
}

func (c *diskCounter) Apply(entries []engine.Entry, results []engine.Result) error {
	c.last = entries[len(entries)-1].ID
	return c.Counter.Apply(entries, results)
}

func (c *diskCounter) Applied() (engine.LogID, error) { return c.last, nil }
func (c *diskCounter) Sync() (engine.LogID, error)    { return c.last, nil }

var _ engine.OnDisk = &diskCounter{}

func stateOnDisk(x trial) (site.Call, time.Duration) {
	open := func(id engine.NodeID) *engine.Raft {
		return x.Machine(id).Open(&diskCounter{Counter: site.Counter{Cost: &site.Cost{}}})
	}
	leader := open(1)
	x.Form(leader, open(2), open(3))
	return write(leader), x.spec.Latency()
}

// anyGroup writes to one of 16 groups, whose leaders are on the given number of hosts.
func anyGroup(hosts int) setup {
	return func(x trial) (site.Call, time.Duration) {
		var writes []site.Call
		for _, leader := range x.groupLeaders(hosts) {
			writes = append(writes, site.Submit(leader, engine.Proposal{Data: make([]byte, 128)}))
		}
		var calls atomic.Uint64
		return func(ctx context.Context) error {
			return writes[rand.NewPCG(calls.Add(1), 1).Uint64()%groups](ctx)
		}, x.spec.Latency()
	}
}

const groups = 16

func (x trial) groupLeaders(hosts int) []*engine.Raft {
	return spreadLeaders(x.t, x.StartGroups(3, groups), hosts)
}

// readsAt measures linearizable reads on a node, beside writes at the leader.
func readsAt(node int, perSecond float64) func(trial) latency {
	return func(x trial) latency {
		nodes := x.Start(3)
		defer site.Arrive(2000, x.duration(perSecond), write(nodes[0])).Wait()
		return x.arrive(perSecond, site.Read(nodes[node-1]), time.Duration(node)*x.spec.RoundTrip)
	}
}

// watcher records how long after its proposal each entry is applied.
type watcher struct {
	mu   sync.Mutex
	ages site.Results
}

func (w *watcher) Apply(entries []engine.Entry, _ []engine.Result) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range entries {
		w.ages = append(w.ages, site.Result{Took: time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(e.Data))))})
	}
	return nil
}

func appliedOnFollower(perSecond float64) func(trial) latency {
	return func(x trial) latency {
		var seen watcher
		leader := x.Machine(1).Open(&watcher{})
		x.Form(leader, x.Machine(2).Open(&watcher{}), x.Machine(3).Open(&seen))
		x.arrive(perSecond, func(ctx context.Context) error {
			_, err := leader.Propose(ctx, binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano())))
			return err
		}, x.spec.Latency())
		seen.mu.Lock()
		defer seen.mu.Unlock()
		return latencyOf(seen.ages, x.spec.Latency()+x.spec.RoundTrip/2)
	}
}
