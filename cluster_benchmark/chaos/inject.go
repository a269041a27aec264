package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/chaos/testbed"
	"github.com/millrace/millrace/cluster_benchmark/member"
)

// Kind is a kind of fault, together with its statistics for a run.
type Kind struct {
	Name, About string
	Injected    int           // number of injections
	Hits        int           // number of packets, processes or disks actually affected
	Silence     time.Duration // longest gap in acknowledged writes between injection and recovery
	Cant        error         // why it can't be tried here; wraps [testbed.ErrCantTry]

	// inject injects the fault and describes the affected nodes or links. heal ends the fault; it
	// is nil if there is nothing to undo.
	inject func(ctx context.Context, s *injection) (whom string, heal healer, err error)
	// These flags decide which faults can be combined. network marks faults that set link rules; a
	// link has only one rule at a time. calm marks network faults that cut no link, which can be
	// combined with faults that don't set link rules. dark marks faults that stop all nodes, which
	// are never combined.
	network, calm, dark bool
}

type healer func(context.Context) error

// injection holds the state of one injection of a fault.
type injection struct {
	*cluster
	clients *clients
	random  *rand.Rand
	group   *group // the group that leader faults target
	leader  int    // host of that group's leader when the fault began
	hits    int
}

// shuffled returns the hosts in random order.
func (s *injection) shuffled(but ...int) []int {
	all := s.numbers(but...)
	s.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// some returns n random hosts in ascending order, excluding those in but.
func (s *injection) some(n int, but ...int) []int {
	all := s.shuffled(but...)[:n]
	slices.Sort(all)
	return all
}

// minority is the number of nodes that the cluster can lose.
func (s *injection) minority() int { return (len(s.hosts) - 1) / 2 }

// each begins or ends a fault on several hosts concurrently, and adds up the hits.
func (s *injection) each(hosts []int, f *testbed.Fault, do func(f *testbed.Fault, host int) (hits int, err error)) error {
	var all atomic.Int64
	err := atOnce(hosts, func(n int) error {
		hits, err := do(f, n)
		all.Add(int64(hits))
		return err
	})
	s.hits += int(all.Load())
	return err
}

// Strike is one or two faults that were injected together.
type Strike struct {
	Kinds    []string
	Whom     string
	From, To time.Duration // from the injection until the cluster had recovered
	Silence  time.Duration // longest time that any group acknowledged no write
}

// injector chooses and injects faults.
type injector struct {
	f       *cluster
	clients *clients
	random  *rand.Rand
	kinds   []*Kind
	turn    []*Kind // kinds not yet injected in the current cycle
	done    []Strike
}

func newInjector(f *cluster, c *clients, kinds []*Kind) *injector {
	return &injector{f: f, clients: c, random: rand.New(rand.NewPCG(f.opts.Seed, 1)), kinds: kinds}
}

// together reports whether two faults may be combined.
func together(a, b *Kind) bool {
	return !a.dark && !b.dark && (a.calm && !b.network || b.calm && !a.network)
}

// next chooses one fault, or two that may be combined. Every kind is chosen once before any is
// repeated.
func (s *injector) next() []*Kind {
	cant := func(k *Kind) bool { return k.Cant != nil }
	if s.turn = slices.DeleteFunc(s.turn, cant); len(s.turn) == 0 {
		s.turn = slices.DeleteFunc(slices.Clone(s.kinds), cant)
		s.random.Shuffle(len(s.turn), func(i, j int) { s.turn[i], s.turn[j] = s.turn[j], s.turn[i] })
	}
	if len(s.turn) == 0 {
		return nil
	}
	next := s.turn[:1:1]
	s.turn = s.turn[1:]
	if i := slices.IndexFunc(s.turn, func(k *Kind) bool { return together(next[0], k) }); i >= 0 && s.random.IntN(3) == 0 {
		next = append(next, s.turn[i])
		s.turn = slices.Delete(s.turn, i, i+1)
	}
	return next
}

// triesMax bounds the attempts of a fault that hits nothing, such as a failing disk while its node
// writes nothing.
const triesMax = 4

// owed returns a fault that must still be injected after the time is up, or nil. That is one that
// has had no effect so far, or one that was requested by name and hasn't had its turn. Each gets up
// to triesMax attempts. This keeps a short run from being inconclusive through bad luck alone.
func (s *injector) owed() []*Kind {
	for _, k := range s.kinds {
		if k.Cant == nil && k.Hits == 0 && k.Injected < triesMax && (k.Injected > 0 || len(s.f.opts.Faults) > 0) {
			return []*Kind{k}
		}
	}
	return nil
}

// injectAll injects faults until the time is up and none is owed.
func (s *injector) injectAll(ctx context.Context) error {
	for ctx.Err() == nil {
		kinds := s.owed()
		if s.clients.now() < s.f.opts.Duration {
			if kinds = s.next(); kinds == nil {
				return fmt.Errorf("none of the faults can be tried here: %w", ErrNoProof)
			}
		} else if kinds == nil {
			return nil
		}
		if err := s.inject(ctx, kinds); err != nil && ctx.Err() == nil {
			return err
		}
		if err := s.f.checkHostSpace(); err != nil {
			return err
		}
		hold(ctx, s.f.opts.Calm)
		s.clients.catchUp(ctx)
	}
	return nil
}

// Duration of a fault: longer than an election.
const holdMin, holdMax = 3 * electionMin, 6 * electionMin

// target chooses the group whose leader the next fault targets. It first spreads the leaders over
// the nodes, since faults tend to concentrate them on a few.
func (s *injector) target(ctx context.Context) (on injection, err error) {
	groups := s.f.groups
	on = injection{cluster: s.f, clients: s.clients, random: s.random, group: groups[s.random.IntN(len(groups))]}
	for _, n := range s.f.numbers() {
		if len(groups) > 1 && err == nil {
			err = s.f.ask(ctx, n, groups[0], "spreading the leaders", func(ctx context.Context, c *member.Client) error { return c.Spread(ctx) })
		}
	}
	if err == nil {
		err = s.f.until(ctx, "before the next fault", func(ctx context.Context) (err error) {
			on.leader, _, err = s.f.leader(ctx, on.group)
			return err
		})
	}
	return on, err
}

// inject injects faults together, heals them, and waits until the cluster has recovered.
func (s *injector) inject(ctx context.Context, kinds []*Kind) error {
	target, err := s.target(ctx)
	if err != nil {
		return err
	}
	s.f.countSyncs(ctx)
	x := Strike{From: s.clients.now()}
	s.clients.quiet()
	var whom []string
	heal := func(context.Context) error { return nil }
	var hit []func() // each updates the statistics of one fault
	for _, k := range kinds {
		on := target
		who, ends, failure := k.inject(ctx, &on)
		if errors.Is(failure, testbed.ErrCantTry) {
			k.Cant = failure
			continue
		}
		if before := heal; ends != nil {
			// Heal even if the injection failed, since it may have affected some hosts.
			heal = func(ctx context.Context) error { return errors.Join(ends(ctx), before(ctx)) }
		}
		hit = append(hit, func() {
			k.Hits += on.hits
			k.Silence = max(k.Silence, x.Silence)
		})
		k.Injected++
		x.Kinds, whom = append(x.Kinds, k.Name), append(whom, who)
		if failure != nil {
			err = fmt.Errorf("%s: %w", k.Name, failure)
			break
		}
	}
	if len(x.Kinds) == 0 {
		return nil
	}
	if len(s.f.groups) > 1 {
		whom = append(whom, fmt.Sprintf("group %d, led by %s", target.group.id, hostNames([]int{target.leader})))
	}
	x.Whom = strings.Join(whom, "; ")
	s.f.opts.Tell(fmt.Sprintf("%7.1fs %9d writes  %-28s %s", x.From.Seconds(), s.clients.acknowledged(), strings.Join(x.Kinds, " + "), x.Whom))
	hold(ctx, holdMin+time.Duration(s.random.Int64N(int64(holdMax-holdMin))))
	err = errors.Join(err, heal(ctx))
	if !errors.Is(err, errNotBack) && !errors.Is(err, ErrBroken) {
		// Those two errors end the run anyway, so waiting for recovery is only useful without them.
		err = errors.Join(err, s.f.recover(ctx))
	}
	x.Silence, x.To = s.clients.quiet(), s.clients.now()
	for _, add := range hit {
		add()
	}
	s.done = append(s.done, x)
	return err
}
