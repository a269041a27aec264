package simulation

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	notice "github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/replica"
)

// Options select a run. Their zero values don't change what the seed draws.
type Options struct {
	Seed uint64
	// Without leaves out classes of faults.
	Without []Class
	// ClientsMax limits the number of clients; 0 means no limit.
	ClientsMax int
	// EventsMax limits the number of events before the faults end; 0 means no limit.
	EventsMax int
	// Groups is the number of Raft groups on the same hosts; 0 means one.
	Groups int
	// OnDisk lets all state machines keep their own state, as a [contract.Adopter]. It is not for
	// use with Tested.
	OnDisk bool
	// Lasting selects the second ending, in which faults go on outside a core. It is not for use
	// with Tested.
	Lasting bool
	// Tested, unless nil, is a user's state machine that the run tests in a small cluster.
	Tested *Tested
	// Trace, unless nil, receives a line about every step.
	Trace func(line string)
}

// Result is the outcome of a run.
type Result struct {
	Events   int
	Virtual  time.Duration
	Hash     uint64 // of every event
	Injected [ClassEnd]int
	Counts   [CountEnd]int
	// Abandoned is the reason why the run ended early without a failure, or LimitNone.
	Abandoned Limit
	// Excused counts the groups in which a breach was excused, by the promise that a restored node
	// had forgotten.
	Excused [PromiseEnd]int
	Err     error
	trial   *trial // for [Tested].Before
}

// cluster is what the groups of a run share: the hosts, their network, and one heap of events.
//
// Owner: the goroutine that called [Run].
type cluster struct {
	opts      Options
	now       int64 // virtual time in ns
	queue     eventQueue
	events    int
	hash      uint64
	failure   error
	hosts     []*host
	groups    []*run
	net       network
	healing   bool
	lasting   *lasting       // nil before the second ending
	jobs      []*task        // that have begun and not ended
	awake     *snapshotFiles // whose job is taking a step, or nil
	abandoned Limit
	isEarlier bool // this run creates the files of an earlier cluster
}

// run is one Raft group of a cluster, with its clients, its administrators and its checks.
//
// Owner: the goroutine that called [Run].
type run struct {
	*cluster
	programs programs
	id       codec.GroupID
	seed     uint64
	shape    shape
	nodes    []*node // its members, and nodes that may become one
	byHost   []*node // the same by the host's id, from 1; nil for hosts without one
	faults   faults
	workload workload
	admin    admin
	check    checker
	trial    *trial        // nil without a tested state machine
	counts   [CountEnd]int // except for those that [run.result] adds
}

// Run runs one simulated cluster. The result depends only on the options.
func Run(opts Options) (result Result) {
	s := newRun(opts, drawShape(opts.Seed))
	if opts.Tested != nil {
		s.trial = &trial{Tested: opts.Tested, s: s, rng: stream(opts.Seed, streamTested)}
		if b := opts.Tested.Before; b != nil {
			s.trial.steps = b.trial.steps
		}
		s.trial.adapt(&s.shape)
	}
	if opts.Tested == nil && opts.Groups <= 1 && opts.Seed%overloadEvery == 0 {
		s.shape.prepareForOverload()
	}
	for range opts.Groups - 1 {
		s.addGroup()
	}
	if n := opts.EventsMax; n > 0 {
		s.shape.events = min(s.shape.events, n)
	}
	for _, g := range s.groups {
		g.shape.events = s.shape.events
		if n := opts.ClientsMax; n > 0 {
			g.shape.clients = min(g.shape.clients, n)
		}
	}
	defer s.endJobs()
	defer func() {
		if p := recover(); p != nil {
			s.violate("panic: %v\n%s", p, ownFrames(debug.Stack()))
		}
		if s.trial != nil {
			s.trial.close()
		}
		result = s.cluster.result()
	}()
	s.begin()
	s.loop(func() bool { return s.events >= s.shape.events })
	if opts.Lasting {
		s.endure()
		s.healAfterEnduring()
	} else {
		s.heal()
	}
	return result
}

// newRun returns the run of a new cluster's first group.
func newRun(opts Options, h shape) *run {
	s := &run{cluster: &cluster{opts: opts, hash: opts.Seed}, id: 1, seed: opts.Seed, shape: h}
	s.groups = []*run{s}
	return s
}

// ownFrames reduces a stack trace to the lines of this module.
func ownFrames(stack []byte) string {
	var out []string
	for line := range strings.Lines(string(stack)) {
		if strings.HasPrefix(line, "github.com/millrace") {
			out = append(out, strings.TrimSpace(line))
		}
	}
	return strings.Join(out[:min(len(out), 12)], "\n")
}

func (s *cluster) result() Result {
	r := Result{Events: s.events, Virtual: time.Duration(s.now), Hash: s.hash, Abandoned: s.abandoned, Err: s.failure, trial: s.groups[0].trial}
	for _, g := range s.groups {
		r.add(g.result())
	}
	return r
}

// result returns the counts of a group.
func (s *run) result() *Result {
	r := &Result{Injected: s.faults.injected, Excused: s.check.excused, Counts: s.counts}
	r.Counts[CountLeaders] = len(s.check.leaders)
	r.Counts[CountEntries] = len(s.check.committed)
	r.Counts[CountChanges] = len(s.check.memberships)
	r.Counts[CountTwice] = s.workload.twice()
	r.Counts[CountForwards] += s.workload.forwards
	r.Counts[CountRejoined] = s.rejoined()
	return r
}

// add adds the counts of another result.
func (r *Result) add(o *Result) {
	r.Events += o.Events
	r.Virtual += o.Virtual
	for c := range CountEnd {
		r.Counts[c] += o.Counts[c]
	}
	for p := range PromiseEnd {
		r.Excused[p] += o.Excused[p]
	}
	for c := range ClassEnd {
		r.Injected[c] += o.Injected[c]
	}
}

func (s *cluster) begin() {
	s.net.init(s.groups[0])
	for _, g := range s.groups {
		g.prepare()
	}
	for _, h := range s.hosts {
		if h.firstStart > 0 {
			s.after(h.firstStart, h.start)
		} else {
			h.start()
		}
	}
	for _, g := range s.groups {
		g.faults.begin()
		if g.trial != nil {
			g.trial.begin()
			continue
		}
		g.admin.begin()
		g.workload.begin()
	}
}

// prepare creates a group's nodes.
func (s *run) prepare() {
	s.check.init(s)
	s.faults.init(s)
	if s.faults.on[ClassReversion] {
		s.shape.compare = contract.CompareOff // nodes whose histories have branched would withhold their states
	}
	s.workload.init(s)
	s.admin.init(s)
	for _, n := range s.shape.membership.Nodes {
		for len(s.hosts) < int(n.ID) {
			s.addHost()
		}
		s.joinAt(s.host(n.ID), n.Witness)
	}
	s.drawBeginnings()
}

// joinAt adds a node of this group to a host.
func (s *run) joinAt(h *host, witness bool) *node {
	n := newNode(s, h, witness)
	s.nodes, h.members = append(s.nodes, n), append(h.members, n)
	for len(s.byHost) < int(h.id) {
		s.byHost = append(s.byHost, nil)
	}
	s.byHost[h.id-1] = n
	return n
}

// loop processes events until stop, called before each, returns true.
func (s *cluster) loop(stop func() bool) {
	for !s.over() && len(s.queue.events) > 0 && !stop() {
		e := s.queue.pop()
		s.now = e.at
		s.events++
		e.do()
	}
}

// within processes events for the duration d, or until so returns true.
func (s *cluster) within(d time.Duration, so func() bool) {
	end := s.now + int64(d)
	s.loop(func() bool { return s.now > end || so() })
}

func (s *run) checkNotice(n *node, x notice.Notice) {
	toldBy := x.Value[codec.NodeID]("peer")
	if n.fromEarlierCluster {
		if _, removed := x.Event.(contract.Removed); removed {
			s.check.toldOfRemoval(n, toldBy)
		}
		return
	}
	if err := x.Value[error]("error"); x.Rare && err != replica.ErrOtherMode {
		s.violate("node %d: %s: %v", n.id, x.Message, err)
	}
	if x.Message == peers.DataReplaced {
		s.counts[CountReplaced]++
	}
	isRepeated := x.Message == ""
	switch x := x.Event.(type) {
	case contract.PeerRefused:
		other, isForeign := errors.AsType[*contract.OtherClusterError](x.Cause)
		if !isForeign {
			return
		}
		s.counts[CountForeign]++
		o := s.node(x.Peer)
		if l := s.node(o.status.Leader); o.witness && l != nil && len(o.firsts) == 0 { // it repeats its leader's digest
			o = l
		}
		if !other.Entry.IsZero() && s.check.contradicts(n, o) {
			o.refused, n.refused = true, true
		} else if isRepeated && s.check.contradicted(n, o) {
			s.tracef("node %d is rejected by node %d for a log that it no longer has", n.id, o.id)
		} else if !o.fromEarlierCluster && !n.otherBeginning && !o.otherBeginning && !s.check.beganApart(n, o) {
			s.violate("node %d considers node %d part of another cluster", n.id, x.Peer)
		}
	case contract.DiskWentBack:
		if x.Node == n.id {
			s.checkToldBack(n, x, toldBy)
			return
		}
		// A group that a restored host opens later recovers too, and confirms that to a peer.
		if o := s.node(x.Node); !o.rolledBack && (!o.restored || !o.informed) {
			s.violate("node %d considers the disk of node %d, which ends with %v, an older copy of one that had %v", n.id, x.Node, x.Last, x.Known)
		}
	case contract.StatesDiverged:
		s.noteDivergence(n, x)
	case contract.Removed:
		s.counts[CountRemovals]++
		s.check.removed(n, x.LogID)
	}
}

// checkToldBack checks a node's finding that its own disk is an older copy.
func (s *run) checkToldBack(n *node, x contract.DiskWentBack, toldBy codec.NodeID) {
	n.informed = true
	s.counts[CountToldBack]++
	toldHere := toldBy != 0
	n.toldInAnyGroup = n.toldInAnyGroup || toldHere
	if !n.restored || (toldHere && !n.rolledBack) {
		s.violate("node %d is told by node %d that its disk is an older copy: it ends with %v and had %v", n.id, toldBy, x.Last, x.Known)
	}
}

func (s *cluster) after(d time.Duration, do func()) { s.at(s.now+int64(max(d, 0)), do) }

func (s *cluster) at(at int64, do func()) { s.queue.push(max(at, s.now), do) }

func (s *cluster) note(values ...uint64) {
	s.hash = mix(s.hash, uint64(s.now))
	for _, v := range values {
		s.hash = mix(s.hash, v)
	}
}

// tracef writes a line to the trace, if there is one. It formats the arguments only then.
func (s *cluster) tracef(format string, args ...any) {
	if s.opts.Trace != nil {
		s.opts.Trace(fmt.Sprintf("%6d %12v ", s.events, time.Duration(s.now)) + fmt.Sprintf(format, args...))
	}
}

// tracef names the group, if there may be several.
func (s *run) tracef(format string, args ...any) {
	if s.opts.Trace != nil && s.opts.Groups != 0 {
		format = fmt.Sprintf("group %d: %s", s.id, format)
	}
	s.cluster.tracef(format, args...)
}

// node returns the group's node on a host, or nil.
func (s *run) node(id codec.NodeID) *node {
	if id == 0 || id > codec.NodeID(len(s.byHost)) {
		return nil
	}
	return s.byHost[id-1]
}

// next returns the node after n.
func (s *run) next(n *node) *node { return s.nodes[(n.at+1)%len(s.nodes)] }

func (o *Options) off(c Class) bool { return slices.Contains(o.Without, c) }

func mix(h, v uint64) uint64 {
	h = (h ^ v) * 0x9e3779b97f4a7c15
	return h ^ h>>29
}

// hashBytes is FNV-1a, so that the checks don't depend on the checksums of the tested code.
func hashBytes(b []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range b {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return h
}

type event struct {
	at  int64
	seq uint64
	do  func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// eventQueue is a heap by (time, sequence), so that simultaneous events keep their order.
type eventQueue struct {
	events []event
	seq    uint64
}

func (q *eventQueue) push(at int64, do func()) {
	q.seq++
	q.events = append(q.events, event{at, q.seq, do})
	e := q.events
	for i := len(e) - 1; i > 0 && e[i].before(&e[(i-1)/2]); i = (i - 1) / 2 {
		e[i], e[(i-1)/2] = e[(i-1)/2], e[i]
	}
}

func (q *eventQueue) pop() event {
	e := q.events
	top, last := e[0], len(e)-1
	e[0], e[last] = e[last], event{}
	q.events = e[:last]
	for i := 0; ; {
		k := 2*i + 1
		if k+1 < last && e[k+1].before(&e[k]) {
			k++
		}
		if k >= last || !e[k].before(&e[i]) {
			return top
		}
		e[i], e[k] = e[k], e[i]
		i = k
	}
}

// over reports whether the run has failed or was abandoned.
func (s *cluster) over() bool { return s.failure != nil || s.abandoned != LimitNone }

// violate records the first violated guarantee, which ends the run.
func (s *cluster) violate(format string, args ...any) {
	if s.failure == nil {
		s.failure = fmt.Errorf("event %d, %v: %w: %s", s.events, time.Duration(s.now), ErrViolation, fmt.Sprintf(format, args...))
		s.tracef("%v", s.failure)
	}
}
