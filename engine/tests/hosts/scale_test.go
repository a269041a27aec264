//go:build unix

package hosts

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

// BenchmarkManyGroups follows three hosts through their life, with 1,000 and with 10,000 groups. It
// reports the time and the processor time of each step, for one group on one host and without
// the heartbeats of the others. None should depend on the number of groups. Use -benchtime 1x.
func BenchmarkManyGroups(b *testing.B) {
	for _, groups := range []int{1000, 10000} {
		b.Run(fmt.Sprint(groups), func(b *testing.B) {
			for b.Loop() {
				f := newFleet(b, groups)
				f.start(withoutJoin)
				f.measure("open", groups, f.openGroups)
				f.initialize()
				f.close()
				f.start(withJoin)
				f.measure("reopen", groups, f.openGroups)
				f.awaitLeaders()
				f.rest()
				f.measure("lookup", lookups, f.lookUp)
				f.measure("join", newGroups, f.join)
				f.measure("close", groups, f.close)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

const (
	lookups   = 1_000_000
	newGroups = 32 // that join beside the others
)

// fleet is three hosts that have the same groups.
type fleet struct {
	b       *testing.B
	groups  engine.GroupID
	configs [3]engine.Config
	hosts   [3]*engine.Host
	idle    float64 // processors that all hosts use at rest, once that is measured
}

func newFleet(b *testing.B, groups int) *fleet {
	f := &fleet{b: b, groups: engine.GroupID(groups)}
	for i := range f.configs {
		f.configs[i] = engine.Config{
			NodeID: engine.NodeID(i + 1), ClusterID: "test", Dir: b.TempDir(), Listen: loopback.Address(b),
			ElectionTimeoutMin: 10 * time.Second, NoTransferOnClose: true,
		}
	}
	for i := range f.configs {
		for _, other := range f.configs {
			f.configs[i].Join = append(f.configs[i].Join, other.Listen)
		}
		f.configs[i].JoinExpect = len(f.configs)
	}
	return f
}

func (f *fleet) check(err error) {
	if err != nil {
		f.b.Helper()
		f.b.Fatal(err)
	}
}

func (f *fleet) measure(step string, count int, run func()) {
	runtime.GC() // so that no step pays for the garbage of another
	began, before := time.Now(), processorTime(f.b)
	run()
	took := float64(time.Since(began))
	used := float64(processorTime(f.b)-before) - f.idle*took
	each := float64(count * len(f.hosts) * int(time.Microsecond))
	f.b.ReportMetric(took/each, step+"-µs")
	f.b.ReportMetric(used/each, step+"-cpu-µs")
}

// start opens the hosts, with or without Config.Join.
func (f *fleet) start(configs func(engine.Config) engine.Config) {
	for i, cfg := range f.configs {
		cfg = configs(cfg)
		h, err := engine.OpenHost(engine.HostConfig{Config: cfg})
		f.check(err)
		f.hosts[i] = h
	}
}

func withJoin(cfg engine.Config) engine.Config { return cfg }

func withoutJoin(cfg engine.Config) engine.Config {
	cfg.Join, cfg.JoinExpect = nil, 0
	return cfg
}

func (f *fleet) close() {
	for _, h := range f.hosts {
		f.check(h.Close())
	}
}

// openGroups opens one group after another, and returns once all of them run.
func (f *fleet) openGroups() {
	for _, h := range f.hosts {
		var last *engine.Raft
		for group := range f.groups {
			var err error
			last, err = h.Open(group+1, engine.GroupConfig{}, &testbed.Blob{})
			f.check(err)
		}
		last.Metrics() // which needs a round of the member
	}
}

// initialize returns once each group has a leader. The hosts take turns, so each leads a third.
func (f *fleet) initialize() {
	var nodes []engine.Node
	for _, h := range f.hosts {
		nodes = append(nodes, engine.Node{ID: h.NodeID(), Address: h.Addr()})
	}
	const callers = 64
	var all sync.WaitGroup
	for caller := range engine.GroupID(callers) {
		all.Go(func() {
			for group := caller + 1; group <= f.groups; group += callers {
				r, _ := f.hosts[group%3].Group(group)
				if err := r.Initialize(f.b.Context(), engine.NewMembership(nodes...)); err != nil {
					f.b.Error(err)
				}
			}
		})
	}
	all.Wait()
	f.awaitLeaders()
}

func (f *fleet) awaitLeaders() {
	ctx, cancel := context.WithTimeout(f.b.Context(), 2*time.Minute)
	defer cancel()
	for _, h := range f.hosts {
		for group := engine.GroupID(1); group <= f.groups; group++ {
			r, _ := h.Group(group)
			_, err := r.WaitLeader(ctx)
			f.check(err)
		}
	}
}

func (f *fleet) lookUp() {
	for _, h := range f.hosts {
		for i := range engine.GroupID(lookups) {
			if _, open := h.Group(i%f.groups + 1); !open {
				f.b.Fatalf("group %d is not open", i%f.groups+1)
			}
		}
	}
}

// rest reports the share of a processor that a host uses while nobody writes.
func (f *fleet) rest() {
	const period = 6 * time.Second // three heartbeats
	time.Sleep(period)
	used := processorTime(f.b)
	time.Sleep(period)
	f.idle = float64(processorTime(f.b)-used) / float64(period)
	f.b.ReportMetric(f.idle/float64(len(f.hosts)), "idle-cores")
}

// join opens one new group after another, and waits until the hosts have formed it. Its first
// election is left out, since that waits for a timeout.
func (f *fleet) join() {
	ctx, cancel := context.WithTimeout(f.b.Context(), 2*time.Minute)
	defer cancel()
	formed := engine.When("a membership", func(m engine.Metrics) bool { return len(m.Membership.Nodes) > 0 })
	for group := f.groups + 1; group <= f.groups+newGroups; group++ {
		for _, h := range f.hosts {
			_, err := h.Open(group, engine.GroupConfig{}, &testbed.Blob{})
			f.check(err)
		}
		r, _ := f.hosts[0].Group(group)
		_, err := r.Wait(ctx, formed)
		f.check(err)
	}
}
