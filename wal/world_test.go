package wal

import (
	"bytes"
	"errors"
	flags "flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// The long form of the tests tries every power failure, fault and flipped bit instead of a sample,
// which takes minutes. Its two longest crash tests consist of independent runs, which -parts and
// -part divide:
//
//	MILLRACE_LONG=1 go test ./wal -parts 5 -part 3
var (
	partsFlag = flags.Int("parts", 1, "in the long form, divide the two longest crash tests into this many parts")
	partFlag  = flags.Int("part", 0, "the part to run, from 0")
)

// inPart reports whether the run with this number belongs to the part that the flags select.
func inPart(t *testing.T, run int) bool {
	t.Helper()
	if *partFlag < 0 || *partFlag >= *partsFlag {
		t.Fatalf("-part %d -parts %d: want 0 <= part < parts", *partFlag, *partsFlag)
	}
	return !testenv.Long() || run%*partsFlag == *partFlag
}

// stride returns the step of a sweep over power cuts, faults or damage, for each form of the tests.
// -short is for the race detector, which makes each step ten times as expensive. Its factor is a
// prime, so that the sample does not fall in step with a loop of the log.
func stride(sample, full, long int) int {
	if testing.Short() {
		return 11 * testenv.Pick(full, long)
	}
	return testenv.Pick(testenv.Sample(sample, full), long)
}

// world is a log without goroutines on a simulated disk, with a model of everything that it has
// acknowledged. It is deterministic.
type world struct {
	mem    *vfs.Mem
	fault  *vfstest.Fault
	cfg    Config
	log    *Log
	groups map[codec.GroupID]*promises
	peers  map[codec.NodeID]codec.Incarnation
	kept   image                  // .broken files after Open
	gone   map[string]bool        // segments that were reclaimed or renamed
	idle   map[codec.GroupID]bool // groups that are not opened
	phase  phase
	seed   uint64
}

// phase determines whether the log may report a clean close.
type phase uint8

const (
	between phase = iota // opening or closing: both are possible
	opened               // writes may have been accepted: not clean
	closed               // Close has returned: clean
)

// loss states whether the log was closed uncleanly since a group's vote was written.
type loss uint8

const (
	none loss = iota
	perhaps
	certain
)

// check returns an error if clean is wrong in this phase.
func (p phase) check(clean bool, before loss) error {
	switch {
	case clean && p == opened:
		return errors.New("clean, though the log was in use")
	case clean && before == certain:
		return errors.New("clean, though an earlier run, with the same vote, was not")
	case !clean && p == closed && before == none:
		return errors.New("not clean, though Close had returned")
	}
	return nil
}

// after returns the loss after a run that ended in a phase.
func (b loss) after(p phase, voted bool) loss {
	switch {
	case p == closed:
		return b
	case p == opened && voted:
		return certain
	}
	return max(b, perhaps)
}

// promises is the model of one group: its state after each record, and the last acknowledged one.
type promises struct {
	id     codec.GroupID
	group  *Group
	states []groupState
	at     map[uint64]int // state after each write
	acked  int
	seq    uint64
	term   codec.Term
	err    error
	told   int
	losses loss
	shut   bool // the group was closed, but not the log
}

type groupState struct {
	vote    codec.Vote
	removed codec.Removal
	base    codec.LogBase
	entries []codec.Entry // after base
}

func (s *groupState) equal(o *groupState) bool {
	return s.vote == o.vote && s.removed == o.removed && bytes.Equal(appendBase(nil, 0, &s.base), appendBase(nil, 0, &o.base)) && sameEntries(s.entries, o.entries)
}

func (s *groupState) last() codec.Index { return s.base.ID.Index + codec.Index(len(s.entries)) }

func (s *groupState) String() string {
	return fmt.Sprintf("vote %v, removal %v, base %v and %d entries", s.vote, s.removed, s.base.ID, len(s.entries))
}

func newWorld() *world { return newWorldOf(2) }

func newWorldOf(groups int) *world {
	w := &world{
		mem: vfs.NewMem(), groups: map[codec.GroupID]*promises{}, peers: map[codec.NodeID]codec.Incarnation{},
		gone: map[string]bool{},
		cfg:  Config{Dir: filepath.FromSlash("disk/deep/node"), ClusterID: "world", Node: 3, SegmentBytes: SegmentBytesMin, RecentBytesMax: 1 << 10, Writes: WritesDirect},
	}
	w.fault = vfstest.NewFault(w.mem)
	for id := range codec.GroupID(groups) {
		w.groups[id] = &promises{id: id, states: []groupState{{}}, at: map[uint64]int{}}
	}
	return w
}

// on returns a copy of the world with another disk.
func (w *world) on(mem *vfs.Mem) *world {
	c := *w
	c.mem, c.fault, c.log = mem, vfstest.NewFault(mem), nil
	c.groups, c.peers, c.gone = map[codec.GroupID]*promises{}, maps.Clone(w.peers), maps.Clone(w.gone)
	for id, p := range w.groups {
		q := *p
		q.states, q.at, q.err, q.told, q.shut = slices.Clone(p.states), map[uint64]int{}, nil, 0, false
		c.groups[id] = &q
	}
	return &c
}

func (w *world) openLog(fsys vfs.FS) (*Log, error) {
	if w.cfg.Backend == BackendTidwall { // tests change the backend alone
		w.cfg.Writes = WritesAuto
	}
	w.seed++
	return OpenSimulation(w.cfg, Simulation{FS: fsys, Random: rand.NewChaCha8([32]byte{byte(w.seed)}), Manual: true})
}

// open opens the log. Everything that it reports counts as acknowledged.
func (w *world) open() error {
	before := w.phase
	w.phase = between
	l, err := w.openLog(w.fault)
	if err != nil {
		return err
	}
	w.log, w.phase = l, opened
	for _, id := range slices.Sorted(maps.Keys(w.groups)) {
		p := w.groups[id]
		if w.idle[id] {
			p.losses = p.losses.after(before, false)
			continue
		}
		p.told, p.err = 0, nil
		state, err := p.openIn(l)
		if err != nil {
			return err
		}
		if err := before.check(state.CleanClose, p.losses); err != nil {
			return fmt.Errorf("group %d: %w", id, err)
		}
		p.losses = p.losses.after(before, !state.Vote.IsZero())
	}
	for id, incarnation := range w.peers {
		if l.Peers()[id] != incarnation {
			return fmt.Errorf("peer %d is forgotten", id)
		}
	}
	w.kept = w.broken()
	w.look()
	return nil
}

// openIn opens the group and looks for its state in the model.
func (p *promises) openIn(l *Log) (codec.LogState, error) {
	g, state, err := l.Group(p.id, p.flushed)
	if err != nil {
		return state, err
	}
	p.group, p.seq, p.at, p.shut = g, 0, map[uint64]int{}, false
	now, err := readState(l, g, &state)
	if err != nil {
		return state, err
	}
	at := p.find(now)
	if at < 0 {
		return state, fmt.Errorf("group %d: holds %v, none of the %d states from %d on", p.id, now, len(p.states), p.acked)
	}
	p.states, p.acked = p.states[:at+1], at
	return state, nil
}

// shutGroup closes a group, after which all its writes are acknowledged.
func (p *promises) shutGroup() error {
	p.shut = true
	err := p.group.Close()
	if err == nil && p.acked != len(p.states)-1 {
		err = fmt.Errorf("group %d: closed with %d of %d states acknowledged", p.id, p.acked+1, len(p.states))
	}
	return err
}

// openAgain opens a group that was closed while the log was open.
func (p *promises) openAgain(l *Log) error {
	last := len(p.states)
	state, err := p.openIn(l)
	if err == nil && (state.CleanClose || len(p.states) != last) {
		err = fmt.Errorf("group %d: opened again with clean %v and %v", p.id, state.CleanClose, p.now())
	}
	return err
}

// remove removes the group. It must then be closed.
func (p *promises) remove() {
	p.submit(codec.LogWrite{Remove: true, Commit: p.last()})
}

// look records which segments are gone; their space must stay free.
func (w *world) look() {
	p := place{fs: w.mem, cfg: w.cfg}
	list, err := listSegments(w.mem, p.folder())
	if err != nil {
		panic(err)
	}
	there := map[string]bool{}
	for _, s := range list.segments {
		there[s.name] = true
	}
	for name := range w.gone {
		w.gone[name] = !there[name]
	}
	for name := range there {
		w.gone[name] = false
	}
}

func (w *world) pump() {
	before := w.log.Stats()
	w.log.Pump()
	syncsCounted.add(before, w.log.Stats())
	if w.log.queue.failed == nil {
		w.look()
	}
}

func (w *world) broken() image {
	p := place{fs: w.mem, cfg: w.cfg}
	out := image{}
	names, err := w.mem.ReadDir(p.folder())
	if err != nil {
		return out
	}
	for _, n := range names {
		if strings.HasSuffix(n, brokenSuffix) {
			out[n], _ = vfs.ReadFile(w.mem, filepath.Join(p.folder(), n), nil)
		}
	}
	return out
}

// find returns the newest state in the model that equals s, or -1.
func (p *promises) find(s *groupState) int {
	for i := len(p.states) - 1; i >= p.acked; i-- {
		if p.states[i].equal(s) {
			return i
		}
	}
	return -1
}

func (p *promises) flushed(seq uint64, err error) {
	if err != nil {
		p.err = err
		p.told++
		return
	}
	if at, ok := p.at[seq]; ok {
		p.acked = at
	}
}

func (p *promises) now() *groupState { return &p.states[len(p.states)-1] }

func (p *promises) push(change func(s *groupState)) {
	s := *p.now()
	s.entries = slices.Clone(s.entries)
	change(&s)
	p.states = append(p.states, s)
}

// submit submits a write and adds the effect of each record to the model.
func (p *promises) submit(w codec.LogWrite) {
	if p.err != nil || p.group.log.queue.poisoned.Load() {
		return
	}
	if w.HasVote {
		p.push(func(s *groupState) { s.vote = w.Vote })
		p.losses = none
	}
	if w.Jump != nil {
		p.push(func(s *groupState) { s.base, s.entries = *w.Jump, nil })
	}
	if w.HasTruncate {
		p.push(func(s *groupState) { s.entries = s.entries[:w.Truncate-s.base.ID.Index] })
	}
	if !w.Frame.IsZero() {
		p.push(func(s *groupState) { s.entries, _ = w.Frame.AppendEntries(s.entries) })
	}
	if w.Purge != nil {
		p.push(func(s *groupState) {
			s.base, s.entries = *w.Purge, s.entries[w.Purge.ID.Index-s.base.ID.Index:]
		})
	}
	if w.Remove {
		p.push(func(s *groupState) {
			*s = groupState{vote: s.vote, removed: codec.Removal{Vote: s.vote, Lives: s.removed.Lives + 1}}
		})
		p.losses = certain // the entries written under the vote are lost
	}
	p.seq++
	w.Seq = p.seq
	p.at[w.Seq] = len(p.states) - 1
	p.group.Submit(&w)
}

func (p *promises) frame(to codec.Index, n, size int) codec.Frame {
	leader := codec.LeaderID{Term: p.term, Node: 3}
	buf := make([]byte, codec.FrameHeaderSize)
	for i := range n {
		buf = codec.AppendEntry(buf, payload(p.id, leader, to+codec.Index(i)+1, size))
	}
	f, err := codec.SealFrame(buf, codec.FrameMeta{Group: p.id, Leader: leader, First: to + 1, Count: uint32(n), Kind: codec.EntryNormal}, codec.CompressionNone)
	if err != nil {
		panic(err)
	}
	return f
}

func (p *promises) last() codec.Index { return p.now().last() }

// begin returns a base with a membership that contains the index and exceeds one sector.
func begin(id codec.LogID) *codec.LogBase {
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 3, Address: fmt.Sprint("at:", id.Index)},
		codec.Node{ID: 4, Address: strings.Repeat("b", 250)}, codec.Node{ID: 5, Address: strings.Repeat("c", 250)})
	return &codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: codec.LogID{Leader: id.Leader, Index: 1}, Membership: m}}
}

// purge removes the frames that end before the last keep entries.
func (p *promises) purge(keep codec.Index) {
	if to := p.frameEnd(keep); !to.IsZero() {
		p.submit(codec.LogWrite{Purge: begin(to)})
	}
}

// frameEnd returns the last entry of the newest frame that ends before the last keep entries, or
// zero.
func (p *promises) frameEnd(keep codec.Index) (to codec.LogID) {
	for i := p.group.held.base.Index + 1; i+keep <= p.last(); i++ {
		if frame := p.group.describe(i); i == frame.Last() {
			to = frame.LastID()
		}
	}
	return to
}

// jump replaces the log with a snapshot that is ahead entries newer.
func (p *promises) jump(ahead codec.Index) {
	to := codec.LogID{Leader: codec.LeaderID{Term: p.term, Node: 3}, Index: max(p.last(), 1) + ahead}
	p.submit(codec.LogWrite{Jump: begin(to), Frame: p.frame(to.Index, 2, 30)})
}

func (p *promises) append(n, size int) {
	p.submit(codec.LogWrite{Frame: p.frame(p.last(), n, size), Commit: p.last()})
}

// elect votes, truncates and appends in one write.
func (p *promises) elect(back codec.Index) {
	p.term = max(p.term, p.now().removed.Vote.Leader.Term) + 1
	to := p.last() - min(back, codec.Index(len(p.now().entries)))
	p.submit(codec.LogWrite{
		HasVote: true, Vote: codec.Vote{Leader: codec.LeaderID{Term: p.term, Node: 3}},
		HasTruncate: back > 0, Truncate: to, Frame: p.frame(to, 2, 40),
	})
}

// script is a run with all kinds of records, small and large batches, several segments and a clean
// close.
func (w *world) script(rounds int) error {
	for range 2 {
		if err := w.open(); err != nil {
			return err
		}
		a, b := w.groups[0], w.groups[1]
		a.term++
		b.term++
		w.log.RememberPeer(9, codec.Incarnation{9}, func(err error) {
			if err == nil {
				w.peers[9] = codec.Incarnation{9}
			}
		})
		w.pump()
		for i := range rounds {
			a.append(1+i%3, 300)
			w.pump()
			if i%3 == 1 {
				b.elect(codec.Index(i % 4))
				b.append(3, 100)
			}
			if i%4 == 2 {
				a.purge(5)
				b.purge(codec.Index(i))
			}
			if i == 3 {
				b.jump(7)
			}
			a.append(1, 700)
			b.append(1, 500)
			if i == 2 { // one batch across several segments
				for range 9 {
					a.append(1, 900)
				}
			}
			w.pump()
		}
		a.append(1, 10)
		if err := w.close(); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) short() error {
	if err := w.open(); err != nil {
		return err
	}
	w.groups[0].append(1, 20)
	w.pump()
	return nil
}

func (w *world) close() error {
	if !w.log.queue.poisoned.Load() {
		w.phase = between
	}
	if err := w.log.Close(); err != nil {
		return err
	}
	w.phase = closed
	return nil
}

// survives opens a copy of the disk and checks that it has everything acknowledged.
func (w *world) survives(disk *vfs.Mem) error {
	c := w.on(disk)
	for name, gone := range w.gone {
		if _, err := disk.Stat(name); gone && err == nil {
			return fmt.Errorf("%s was reclaimed, and uses space again", name)
		}
	}
	l, err := c.openLog(disk)
	if err != nil {
		return err
	}
	defer l.Close()
	for id, p := range c.groups {
		g, state, err := l.Group(id, func(uint64, error) {})
		if err != nil {
			return err
		}
		if err := w.phase.check(state.CleanClose, p.losses); err != nil {
			return err
		}
		now, err := readState(l, g, &state)
		if err != nil {
			return err
		}
		if p.find(now) < 0 {
			return fmt.Errorf("group %d: %v; promised %v", id, now, &p.states[p.acked])
		}
	}
	for id, incarnation := range c.peers {
		if l.Peers()[id] != incarnation {
			return fmt.Errorf("peer %d is forgotten", id)
		}
	}
	for name, b := range c.kept {
		if got := c.broken()[name]; !bytes.Equal(got, b) {
			return fmt.Errorf("%s had %d bytes in .broken files, now %d", name, len(b), len(got))
		}
	}
	return nil
}

var errKilled = errors.New("killed")

// until kills a run before the nth file system operation, and reports whether there was one.
func (w *world) until(n int, life func() error) (killed bool, err error) {
	count := 0
	w.fault.Before(func(vfstest.Op, string) {
		if count++; count == n {
			panic(errKilled)
		}
	})
	defer func() {
		if r := recover(); r == errKilled {
			killed, err = true, nil
		} else if r != nil {
			panic(r)
		}
		w.fault.Before(nil)
		w.mem.Kill()
	}()
	return false, life()
}
