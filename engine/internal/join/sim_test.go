package join

import (
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	seeds = flag.Int("join.seeds", 0, "number of simulated formations; 0 means 400, or 3000 in the long form")
	first = flag.Uint64("join.seed", 1, "first seed")
)

// world simulates new nodes that form a cluster, under lost, late and reordered messages,
// partitions, crashes and lost disks.
type world struct {
	*rand.Rand
	t       testing.TB
	now     time.Duration
	events  []event // by time
	nodes   []*node // by address
	named   []int   // the nodes in the lists of all, unless those differ; others start later
	differ  bool    // the lists
	calm    bool    // the faults are over
	born    int     // directories so far
	lost    int     // disks before there was a cluster
	founded []codec.Node
	broken  string // the first violation
	bug     bug
}

type bug string

const (
	noBug     bug = ""
	forgetful bug = "a restart forgets the ballot"
	hasty     bug = "a proposer does not ask what was accepted before"
	deaf      bug = "a node accepts in a lower ballot than it takes part in"
	lenient   bug = "a node that is down is missing in the lists, as in those of a headless service"
)

type event struct {
	at time.Duration
	do func()
}

// node is a process at an address. It takes place in the raft group by itself once another member
// reaches it.
type node struct {
	w      *world
	desc   codec.Node
	disk   Saved
	member bool // on disk too
	part   *Formation
	life   int
	up     bool
	side   int // of the partition
	expect int
	knows  []int // its list
	places map[int]Place
}

func (w *world) after(most time.Duration, do func()) {
	at := w.now + time.Duration(w.Int64N(int64(most)+1))
	i, _ := slices.BinarySearchFunc(w.events, at, func(e event, at time.Duration) int { return cmp.Or(cmp.Compare(e.at, at), -1) })
	w.events = slices.Insert(w.events, i, event{at, do})
}

// create gives a node an empty disk.
func (n *node) create() {
	w := n.w
	w.born++
	n.desc = codec.Node{ID: codec.NodeID(1 + w.IntN(1000)*100 + w.born), Address: n.desc.Address}
	binary.BigEndian.PutUint64(n.desc.Incarnation[:], w.Uint64())
	n.disk, n.member = Saved{}, false
}

func (n *node) start() {
	if n.w.bug == forgetful {
		n.disk.Ballot = n.disk.Accepted.Ballot
	}
	n.up, n.part, n.places = true, New(n.desc, n.expect, n.disk), map[int]Place{}
	n.life++
	n.round(n.life)
}

func (n *node) stop() { n.up = false; n.life++ }

// round asks all addresses, again and again.
func (n *node) round(life int) {
	if life != n.life || n.member {
		return
	}
	w := n.w
	var places []Place
	for _, at := range n.knows {
		if w.bug == lenient && !w.nodes[at].up {
			continue
		}
		places = append(places, cmp.Or(n.places[at], Place{Failure: "not asked"}))
	}
	if !w.calm && w.IntN(3) == 0 { // it is as impatient as a clock that runs too fast
		n.part.quiet = -time.Hour
	}
	news := n.part.Advance(w.now, places)
	if !n.save() {
		return
	}
	if d := n.part.Decided(); d != nil && slices.ContainsFunc(d, func(m codec.Node) bool { return m.Incarnation == n.desc.Incarnation }) {
		w.found(d)
		n.member = true
		return
	}
	for _, at := range n.knows {
		n.ask(at, life)
	}
	next := 300 * time.Millisecond
	if news {
		next = time.Millisecond
	}
	w.after(next, func() { n.round(life) })
}

// save writes what changed, unless the node crashes before.
func (n *node) save() bool {
	saved, news := n.part.Unsaved()
	if !news {
		return true
	}
	if !n.w.calm && n.w.IntN(20) == 0 {
		n.stop()
		n.w.after(time.Second, n.start)
		return false
	}
	n.disk = saved
	n.part.WasSaved()
	return true
}

func (n *node) hear(from *node, desc codec.Node, s State) {
	if n.w.bug == hasty && s.Accepted.Ballot != s.Ballot {
		s.Accepted = Proposal{}
	}
	if n.w.bug == deaf && s.Accepted.Ballot.Compare(n.part.saved.Accepted.Ballot) > 0 {
		n.part.saved.Accepted, n.part.dirty = s.Accepted, true
	}
	n.part.Hear(n.w.now, desc, &s)
}

func (w *world) delay() time.Duration {
	if w.calm || w.IntN(3) > 0 {
		return 5 * time.Millisecond
	}
	return 3 * time.Second
}

func (w *world) loses(a, b *node) bool { return !w.calm && (a.side != b.side || w.IntN(10) == 0) }

// ask sends a request, with the state of now, and hears the answer.
func (n *node) ask(at, life int) {
	w, to := n.w, n.w.nodes[at]
	request, from := n.part.State(), n.desc
	fail := func() {
		w.after(w.delay(), func() {
			if n.life == life {
				n.places[at] = Place{Failure: "lost"}
			}
		})
	}
	if w.loses(n, to) {
		fail()
		return
	}
	w.after(w.delay(), func() {
		if !to.up || w.loses(n, to) {
			fail()
			return
		}
		place := Place{Node: to.desc.Incarnation}
		var answer State
		if to.member {
			place = Place{Failure: "a member"}
		} else {
			to.part.SetNamed()
			to.hear(n, from, request)
			if !to.save() {
				return
			}
			answer = to.part.State()
		}
		desc := to.desc
		w.after(w.delay(), func() {
			if n.life != life || n.member {
				return
			}
			if n.places[at] = place; place.Failure == "" {
				n.hear(to, desc, answer)
				n.save()
			}
		})
	})
}

// found notes the first membership of a cluster.
func (w *world) found(nodes []codec.Node) {
	if w.founded == nil {
		w.founded = nodes
		w.after(10*time.Second, w.replicate)
	}
	if !reflect.DeepEqual(nodes, w.founded) && w.broken == "" {
		w.broken = fmt.Sprintf("at %v a cluster begins with %v, after one with %v", w.now, nodes, w.founded)
	}
}

// replicate lets a member reach another node, which then has the log. If that is a new one, the
// leader has added it.
func (w *world) replicate() {
	for _, a := range w.nodes {
		b := w.nodes[w.IntN(len(w.nodes))]
		if a.up && b.up && a.member && (w.calm || a.side == b.side) {
			b.member = true
		}
	}
	w.after(10*time.Second, w.replicate)
}

// trouble makes something fail.
func (w *world) trouble() {
	if w.calm {
		return
	}
	n := w.nodes[w.IntN(len(w.nodes))]
	switch w.IntN(6) {
	case 0, 1:
		if n.up {
			n.stop()
			w.after(time.Duration(1+w.IntN(20))*time.Second, n.start)
		}
	case 2:
		if n.up && w.mayLose(n) {
			n.stop()
			n.create()
			w.after(3*time.Second, n.start)
		}
	case 3, 4:
		for _, n := range w.nodes {
			n.side = w.IntN(2)
		}
	case 5:
		for _, n := range w.nodes {
			n.side = 0
		}
	}
	w.after(time.Second, w.trouble)
}

// mayLose reports whether a node may lose its disk: any one, as long as a named node keeps the
// data. While they form the cluster, most of them keep their disks, or it would have no quorum.
func (w *world) mayLose(n *node) bool {
	if w.differ {
		return false
	}
	if w.founded == nil {
		w.lost++
		return w.lost <= (len(w.named)-1)/2
	}
	return slices.ContainsFunc(w.named, func(at int) bool { return w.nodes[at] != n && w.nodes[at].member })
}

// emptyWorld returns named nodes, in the lists of all, and others.
func emptyWorld(t testing.TB, seed uint64, b bug, named, others int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, bug: b}
	for i := range named + others {
		w.nodes = append(w.nodes, &node{w: w, expect: 1, desc: codec.Node{Address: fmt.Sprintf("node-%d:1", i)}})
		if i < named {
			w.named = append(w.named, i)
		}
	}
	for _, n := range w.nodes {
		n.knows = w.named
		n.create()
	}
	return w
}

func newWorld(t testing.TB, seed uint64, b bug) *world {
	shape := rand.New(rand.NewPCG(seed, 1))
	w := emptyWorld(t, seed, b, 2+shape.IntN(3), shape.IntN(3))
	w.differ = w.IntN(2) == 0 // but for node 0, which is in all lists
	others := len(w.named) > 2 && w.IntN(4) == 0
	for i, n := range w.nodes {
		switch {
		case w.differ:
			n.knows = []int{0, w.named[1+w.IntN(len(w.named)-1)]}
		case others: // each list lacks the node itself
			n.knows = slices.DeleteFunc(slices.Clone(w.named), func(at int) bool { return at == i })
			fallthrough
		default:
			n.expect = 1 + w.IntN(len(w.named))
		}
		w.after(5*time.Second, n.start)
	}
	w.after(time.Second, w.trouble)
	return w
}

func (w *world) run(until time.Duration) {
	for w.broken == "" && len(w.events) > 0 && w.events[0].at <= until {
		e := w.events[0]
		w.events, w.now = w.events[1:], e.at
		e.do()
	}
	w.now = until
}

// heal ends the faults.
func (w *world) heal() {
	w.calm = true
	for _, n := range w.nodes {
		n.side = 0
		if w.differ {
			n.knows = w.named
		}
	}
}

// complete reports whether there is a cluster, and its first members have the log.
func (w *world) complete() bool {
	return w.founded != nil && !slices.ContainsFunc(w.nodes, func(n *node) bool {
		return !n.member && slices.ContainsFunc(w.founded, func(m codec.Node) bool { return m.Incarnation == n.desc.Incarnation })
	})
}

// TestNeverTwoClusters whatever fails, as long as one node in the list keeps the data, and one
// cluster afterwards.
func TestNeverTwoClusters(t *testing.T) {
	count := cmp.Or(*seeds, testenv.Pick(400, 3000))
	formed := 0
	for seed := *first; seed < *first+uint64(count); seed++ {
		w := newWorld(t, seed, noBug)
		w.run(time.Duration(1+w.IntN(30)) * time.Second)
		if w.founded != nil {
			formed++
		}
		w.heal()
		for range 120 {
			if w.run(w.now + time.Second); w.complete() {
				break
			}
		}
		if w.broken != "" {
			t.Fatalf("seed %d, %d of %d nodes: %s", seed, len(w.named), len(w.nodes), w.broken)
		}
		if !w.complete() {
			t.Fatalf("seed %d: %d of %d nodes formed no cluster within 2 minutes", seed, len(w.named), len(w.nodes))
		}
	}
	if formed < count/10 || formed > count*9/10 {
		t.Errorf("%d of %d clusters formed under faults, want some and not all", formed, count)
	}
}

// TestSimulationFindsBugs that break the rule.
func TestSimulationFindsBugs(t *testing.T) {
	for b, near := range map[bug]uint64{forgetful: 20_000, hasty: 400, deaf: 7800, lenient: 1} { // seeds that find it soon
		found := uint64(0)
		for seed := near; found == 0 && seed < near+20_000; seed++ {
			w := newWorld(t, seed, b)
			w.run(20 * time.Second)
			if w.broken != "" {
				found = seed
			}
		}
		t.Logf("%s: seed %d", b, found)
		if found == 0 {
			t.Errorf("%s, and the simulation finds nothing", b)
		}
	}
}

// TestScaledUpInAnOutage: two of three nodes lose their disks while the third is down, and further
// ones start. They wait for the third.
func TestScaledUpInAnOutage(t *testing.T) {
	for b, again := range map[bug]bool{noBug: false, lenient: true} {
		w := emptyWorld(t, 1, b, 3, 2)
		w.calm = true
		for _, n := range w.nodes[:3] {
			n.start()
		}
		w.run(time.Minute)
		if !w.complete() {
			t.Fatal("no cluster")
		}
		for _, n := range w.nodes[:3] {
			n.stop()
		}
		w.nodes[0].create()
		w.nodes[1].create()
		for _, at := range []int{0, 1, 3, 4} {
			w.nodes[at].start()
		}
		w.run(10 * time.Minute)
		if (w.broken != "") != again {
			t.Errorf("%q, %s", b, cmp.Or(w.broken, "and no second cluster"))
		}
	}
}

// TestOneNameProvesNothing: a node whose list has only one entry never begins a cluster, whether
// that leads to it or to another node.
func TestOneNameProvesNothing(t *testing.T) {
	w := emptyWorld(t, 1, noBug, 1, 2)
	w.calm = true
	for _, n := range w.nodes {
		n.start()
	}
	w.run(10 * time.Minute)
	if w.founded != nil {
		t.Errorf("a cluster begins with %v", w.founded)
	}
	if a := w.nodes[0].part.Awaits([]Place{{Entry: "node-0:1", Node: w.nodes[0].desc.Incarnation}}); !a.Operator {
		t.Errorf("it awaits %q, want an operator", a.What)
	}
}
