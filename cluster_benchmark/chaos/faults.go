package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/chaos/testbed"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/internal/brief"
)

// Kinds returns all kinds of faults.
func Kinds() []*Kind {
	cut, late := testbed.Rule{Cut: true}, func(share float64, delay, jitter time.Duration) testbed.Rule {
		return testbed.Rule{Late: share, Delay: delay, Jitter: jitter}
	}
	return []*Kind{
		hosts("kill-leader", "the leader gets SIGKILL", theLeader, testbed.Killed),
		hosts("kill-minority", "a minority of the nodes gets SIGKILL", aMinority, testbed.Killed),
		hosts("kill-majority", "a majority of the nodes gets SIGKILL", aMajority, testbed.Killed),
		dark(hosts("kill-all", "all nodes get SIGKILL at once", everybody, testbed.Killed)),
		{Name: "crash-loop", About: "the leader gets SIGKILL again and again, soon after each start; the others must take writes meanwhile", inject: crashLoop},
		hosts("halt-leader", "the leader gets SIGSTOP for longer than an election takes", theLeader, testbed.Halted),

		links("cut-leader", "the leader is cut off from all other nodes", cut, func(s *injection) (string, []testbed.Direction) {
			return hostNames(theLeader(s)), testbed.BothWays(theLeader(s), s.numbers(s.leader))
		}),
		links("leader-deaf", "the leader can send, but receives nothing", cut, func(s *injection) (string, []testbed.Direction) {
			return hostNames(theLeader(s)), testbed.OneWay(s.numbers(s.leader), theLeader(s))
		}),
		links("leader-mute", "the leader can receive, but nothing that it sends arrives", cut, func(s *injection) (string, []testbed.Direction) {
			return hostNames(theLeader(s)), testbed.OneWay(theLeader(s), s.numbers(s.leader))
		}),
		links("halves", "two halves of the cluster can't reach each other", cut, func(s *injection) (string, []testbed.Direction) {
			all := s.shuffled()
			return fmt.Sprintf("%v apart from %v", all[:len(all)/2], all[len(all)/2:]), halves(all)
		}),
		links("bridge", "two halves of the cluster are connected by one node only", cut, func(s *injection) (string, []testbed.Direction) {
			all := around(s)
			half := 1 + len(all[1:])/2
			return fmt.Sprintf("[%d] between %v and %v", all[0], all[1:half], all[half:]), halves(all[1:])
		}),
		links("star", "one node reaches all others, which can't reach each other", cut, func(s *injection) (string, []testbed.Direction) {
			all := around(s)
			return fmt.Sprintf("[%d] in the middle", all[0]), testbed.OneWay(all[1:], all[1:])
		}),
		{Name: "flapping", About: "the leader is cut off and reconnected repeatedly", network: true, inject: flapping},
		links("delay", "packets take 20 to 100 ms longer", late(1, 20*time.Millisecond, 80*time.Millisecond), every),
		links("loss", "every tenth packet is lost, and arrives when it is sent again", late(0.1, 50*time.Millisecond, 150*time.Millisecond), every),
		links("repetition", "connections break, so that nodes repeat what may have arrived", testbed.Rule{Break: 0.01}, every),
		links("reordering", "every fifth packet is overtaken, and later ones wait for it", late(0.2, 5*time.Millisecond, 0), every),

		fullDisk("disk-full", "the disk of a follower is full until a write has failed", func(s *injection) []int { return s.some(1, s.leader) }),
		fullDisk("leader-disk-full", "the disk of the leader is full until a write has failed", theLeader),
		hosts("disk-hangs", "writes to the leader's disk hang", theLeader, testbed.Frozen),
		hosts("disk-fails", "writes and syncs fail on a minority of the nodes", aMinority, testbed.Failing),
		powerLoss("power-leader", "the leader loses power, and everything that it had not synced", theLeader),
		dark(powerLoss("power-all", "all nodes lose power at once", everybody)),
		{Name: "flipped-byte", About: "a byte changes in a file of a stopped node; the node is replaced", inject: flip},

		onEachNode("transfers", "leadership is transferred from node to node", func(ctx context.Context, s *injection, _ int) error {
			return s.ask(ctx, 0, s.group, "a transfer", func(ctx context.Context, c *member.Client) error { return c.Transfer(ctx, 0) })
		}),
		onEachNode("snapshots", "every node takes a snapshot", func(ctx context.Context, s *injection, n int) error {
			return s.ask(ctx, n, s.group, "a snapshot", func(ctx context.Context, c *member.Client) error {
				_, err := c.Snapshot(ctx)
				return err
			})
		}),
		onEachNode("rolling-restart", "all nodes are restarted, one after the other", func(ctx context.Context, s *injection, n int) error { return s.restart(ctx, n) }),
		{Name: "exchange", About: "a node is removed and a new one added", inject: exchange},
		{Name: "leave-group", About: "with --groups: a node is removed from a group, deletes it, and is added again", inject: leaveGroup},
		{Name: "exchange-crash", About: "a node is removed and a new one added while the leader is killed repeatedly", inject: exchangeAmidCrashes},
		{Name: "restored-backup", About: "the leader or a minority is restored from an older backup; a node that the engine refuses is replaced", inject: restoredBackup},
		{Name: "restored-volume", About: "a node is killed, and returns from a copy that was taken while it ran", inject: restoredVolume},
		{Name: "import-beside-old", About: "a second cluster is made from an export, while some of its nodes start with old directories, older exports or Initialize", inject: importBesideOld},
		{Name: "upgrades", About: "nodes of an older build (--from) are upgraded to this one, one after the other", inject: upgrade},
	}
}

// chosen returns the faults with these names; by default all.
func chosen(names []string) (some []*Kind, err error) {
	all := Kinds()
	if len(names) == 0 {
		return all, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(all, func(k *Kind) bool { return k.Name == name })
		if i < 0 {
			var known []string
			for _, k := range all {
				known = append(known, k.Name)
			}
			return nil, fmt.Errorf("faults %s: want some of %s", brief.Value(name), strings.Join(known, ", "))
		}
		some = append(some, all[i])
	}
	return some, nil
}

func theLeader(s *injection) []int { return []int{s.leader} }
func aMinority(s *injection) []int { return s.some(s.minority()) }
func aMajority(s *injection) []int { return s.some(s.minority() + 1) }
func everybody(s *injection) []int { return s.numbers() }

func hostNames(hosts []int) string {
	if len(hosts) == 1 {
		return fmt.Sprint("host ", hosts[0])
	}
	return fmt.Sprint("hosts ", hosts)
}

// dark marks a fault that leaves no node running.
func dark(k *Kind) *Kind {
	k.dark = true
	return k
}

// hosts returns a kind that applies the fault f to the hosts selected by who.
func hosts(name, about string, who func(*injection) []int, f *testbed.Fault) *Kind {
	return &Kind{Name: name, About: about, inject: func(_ context.Context, s *injection) (string, healer, error) {
		hosts := who(s)
		err := s.each(hosts, f, s.testbed.Begin)
		return hostNames(hosts), func(context.Context) error { return s.each(hosts, f, s.testbed.End) }, err
	}}
}

// links returns a kind that applies rule to the links selected by on, until it is healed.
func links(name, about string, rule testbed.Rule, on func(s *injection) (string, []testbed.Direction)) *Kind {
	return &Kind{Name: name, About: about, network: true, calm: !rule.Cut, inject: func(_ context.Context, s *injection) (string, healer, error) {
		whom, links := on(s)
		s.testbed.Set(rule, links...)
		return whom, func(context.Context) error {
			s.hits += s.testbed.Set(testbed.Rule{}, links...)
			return nil
		}, nil
	}}
}

// halves returns the links between the first half of some nodes, rounded down, and the rest.
func halves(nodes []int) []testbed.Direction {
	return testbed.BothWays(nodes[:len(nodes)/2], nodes[len(nodes)/2:])
}

// every returns the links between all nodes.
func every(s *injection) (string, []testbed.Direction) {
	return "all links", testbed.OneWay(s.numbers(), s.numbers())
}

// around returns the hosts in random order, with a follower first. Callers keep the first host
// connected to all others. If that were the leader, the fault would have no effect, since followers
// hardly talk to each other.
func around(s *injection) []int {
	middle := s.some(1, s.leader)
	return append(middle, s.shuffled(middle[0])...)
}

// flapping disconnects and reconnects the leader repeatedly.
func flapping(ctx context.Context, s *injection) (string, healer, error) {
	links := testbed.BothWays(theLeader(s), s.numbers(s.leader))
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan int)
	// Goroutine: cuts and restores the links in turn; ends when the fault is healed.
	go func() {
		hits := 0
		for cut := true; ctx.Err() == nil; cut = !cut {
			hits += s.testbed.Set(testbed.Rule{Cut: cut}, links...)
			hold(ctx, 50*time.Millisecond+electionMin/2)
		}
		ended <- hits + s.testbed.Set(testbed.Rule{}, links...)
	}()
	return hostNames(theLeader(s)), func(context.Context) error {
		stop()
		s.hits += <-ended
		return nil
	}, nil
}

// loopCrashesMin is how often a crash loop kills its node at least.
const loopCrashesMin = 6

// crashLoop kills the leader, and each of its next lives within two election timeouts. The loop goes
// on until a write is acknowledged while that node is down, which only the others can do.
func crashLoop(ctx context.Context, s *injection) (string, healer, error) {
	if s.minority() == 0 {
		return "", nil, fmt.Errorf("the other nodes are no majority: %w", testbed.ErrCantTry)
	}
	whom := hostNames(theLeader(s))
	for began := time.Now(); ctx.Err() == nil; {
		if err := s.kill(s.leader); err != nil {
			return whom, nil, err
		}
		s.hits++
		hold(ctx, electionMin/10) // for the answers that are under way
		before := s.clients.acknowledged()
		hold(ctx, time.Duration(s.random.Int64N(int64(electionMin/2))))
		othersWrite := s.clients.acknowledged() > before
		if err := s.start(s.leader); err != nil || (othersWrite && s.hits >= loopCrashesMin) {
			return whom, nil, err
		}
		if time.Since(began) > patience {
			return whom, nil, fmt.Errorf("%w: the others took no write in %v of a crash loop on %s", ErrBroken, patience, whom)
		}
		hold(ctx, time.Duration(s.random.Int64N(int64(2*electionMin))))
	}
	return whom, nil, nil
}

// starveMax bounds the wait for a node to notice that its disk is full. It must first use up the
// files that the log has preallocated.
const starveMax = 30 * time.Second

// fullDisk returns a fault that lasts until a node has noticed it.
func fullDisk(name, about string, who func(*injection) []int) *Kind {
	return &Kind{Name: name, About: about, inject: func(ctx context.Context, s *injection) (string, healer, error) {
		one := who(s)
		before := s.testbed.Starved(one[0])
		whom, end, err := hosts(name, about, func(*injection) []int { return one }, testbed.Full).inject(ctx, s)
		return whom, func(ctx context.Context) error {
			await(ctx, starveMax, func() bool { return s.testbed.Starved(one[0]) != before })
			return end(ctx)
		}, err
	}}
}

// frozenMin is how long disks are frozen before they lose power. A correct node waits for its sync
// and acknowledges nothing during that time, while a node that acknowledges too early loses the
// data and is caught. Without the freeze, such data would nearly always reach the disk in time.
const frozenMin = 200 * time.Millisecond

// blackout cuts the power of hosts at the same moment.
func (s *injection) blackout(ctx context.Context, hosts []int) error {
	if err := s.each(hosts, testbed.Frozen, s.testbed.Begin); errors.Is(err, testbed.ErrCantTry) {
		return err
	} else if err != nil {
		return errors.Join(err, s.each(hosts, testbed.Frozen, s.testbed.End))
	}
	hold(ctx, frozenMin)
	return s.each(hosts, testbed.Dark, s.testbed.Begin)
}

// powerLoss returns a kind that cuts the power of the hosts selected by who.
func powerLoss(name, about string, who func(*injection) []int) *Kind {
	return &Kind{Name: name, About: about, inject: func(ctx context.Context, s *injection) (string, healer, error) {
		hosts := who(s)
		err := s.blackout(ctx, hosts)
		return hostNames(hosts), func(context.Context) error { return s.each(hosts, testbed.Dark, s.testbed.End) }, err
	}}
}

// damaged lists the patterns of the files that flip may corrupt: identity and hint files, log
// segments, and snapshots.
var damaged = []string{"node/*", "node/wal/0*", "node/snapshot/*/*"}

// flip damages a file of a stopped node and then replaces the node, since its copy can't be
// trusted.
func flip(ctx context.Context, s *injection) (string, healer, error) {
	n := s.some(1, s.leader)[0]
	if err := s.kill(n); err != nil {
		return "", nil, err
	}
	var name string
	var offset int
	err := testbed.ErrCantTry
	for _, i := range s.random.Perm(len(damaged)) { // a new node may have no snapshot yet
		if name, offset, err = s.testbed.Flip(n, damaged[i], s.random); err == nil {
			break
		}
	}
	if err == nil {
		s.hits, err = 1, s.start(n)
	}
	return fmt.Sprintf("host %d, %s at byte %d", n, name, offset), func(ctx context.Context) error { return s.replace(ctx, n) }, err
}
