package storagetest

import (
	"bytes"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// reports records the calls of a group's flushed function, and any that break the contract.
type reports struct {
	mu        sync.Mutex
	submitted uint64
	seq       uint64
	err       error
	calls     int
	problems  []string
	changed   chan struct{} // closed and replaced at each report
}

func newReports() *reports { return &reports{changed: make(chan struct{})} }

func (r *reports) flushed(seq uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls++
	switch {
	case r.err != nil:
		r.problems = append(r.problems, fmt.Sprintf("flushed(%d, %v) after the error %v", seq, err, r.err))
	case err == nil && seq > r.submitted:
		r.problems = append(r.problems, fmt.Sprintf("write %d was reported, but the newest submitted one is %d", seq, r.submitted))
	case err == nil && seq < r.seq:
		r.problems = append(r.problems, fmt.Sprintf("write %d was reported after write %d", seq, r.seq))
	}
	if err != nil {
		r.err = err
	} else {
		r.seq = max(r.seq, seq)
	}
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *reports) check(s *logRun) {
	s.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.problems {
		s.Errorf("%s", p)
	}
}

func (r *reports) lastReport() (seq uint64, calls int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.seq, r.calls, r.err
}

// group is one group's log with its model, a plain list of entries.
type group struct {
	s       *logRun
	id      codec.GroupID
	log     contract.GroupLog
	reports *reports
	seq     uint64
	leader  codec.LeaderID

	base    codec.LogBase
	entries []codec.Entry // from index 1 on, including those up to the base, which the log no longer has
	starts  []codec.Index
	vote    codec.Vote
	commit  codec.Index
	removed codec.Removal
}

func (s *logRun) group(id codec.GroupID) *group {
	s.Helper()
	g := &group{s: s, id: id, leader: codec.LeaderID{Term: 1, Node: 7}}
	s.groups = append(s.groups, g)
	g.checkState(g.openAgain())
	return g
}

func (g *group) openAgain() codec.LogState {
	g.s.Helper()
	if g.reports != nil {
		g.reports.check(g.s)
	}
	g.reports, g.seq = newReports(), 0
	l, state, err := g.s.log.Group(g.id, g.reports.flushed)
	if err != nil || l == nil {
		g.s.Fatalf("group %d: Group returned %v, %v", g.id, l, err)
	}
	g.log = l
	return state
}

func (g *group) last() codec.Index { return codec.Index(len(g.entries)) }

// idAt returns the log id of an entry in the log, or of its base.
func (g *group) idAt(i codec.Index) codec.LogID {
	if i == g.base.ID.Index {
		return g.base.ID
	}
	return g.entries[i-1].ID
}

// payload contains its position, so that no entry is mistaken for another.
func (g *group) payload(i codec.Index, size int) []byte {
	b := fmt.Appendf(nil, "group %d leader %v index %d ", g.id, g.leader, i)
	for len(b) < size {
		b = append(b, byte('a'+len(b)%26))
	}
	return b
}

func (g *group) payloads(n, size int) [][]byte {
	out := make([][]byte, n)
	for i := range out {
		out[i] = g.payload(g.last()+1+codec.Index(i), size)
	}
	return out
}

func (g *group) frame(kind codec.EntryKind, c codec.Compression, data ...[]byte) codec.Frame {
	g.s.Helper()
	buf := make([]byte, codec.FrameHeaderSize)
	g.starts = append(g.starts, g.last()+1)
	first := g.last() + 1
	for _, d := range data {
		buf = codec.AppendEntry(buf, d)
		g.entries = append(g.entries, codec.Entry{ID: codec.LogID{Leader: g.leader, Index: g.last() + 1}, Kind: kind, Data: d})
	}
	meta := codec.FrameMeta{Group: g.id, Leader: g.leader, First: first, Count: uint32(len(data)), Kind: kind}
	f, err := codec.SealFrame(buf, meta, c)
	if err != nil {
		g.s.Fatal(err)
	}
	return f
}

func (g *group) normal(n, size int) codec.Frame {
	g.s.Helper()
	return g.frame(codec.EntryNormal, codec.CompressionNone, g.payloads(n, size)...)
}

// membership creates the next frame with a membership that contains the address.
func (g *group) membership(address string) codec.Frame {
	g.s.Helper()
	m := members(address)
	return g.frame(codec.EntryMembership, codec.CompressionNone, codec.AppendMembership(nil, &m))
}

func members(address string) codec.Membership {
	return codec.NewMembership(codec.SeveralLeadersPerTerm,
		codec.Node{ID: 3, Address: address}, codec.Node{ID: 7, Address: "b:1"})
}

func (g *group) truncateModel(to codec.Index) {
	g.entries = g.entries[:to]
	for len(g.starts) > 0 && g.starts[len(g.starts)-1] > to {
		g.starts = g.starts[:len(g.starts)-1]
	}
}

// baseAt returns the base for a purge up to an entry, with the newest membership up to it.
func (g *group) baseAt(i codec.Index) *codec.LogBase {
	b := codec.LogBase{ID: g.idAt(i), Membership: g.base.Membership}
	for _, e := range g.entries[g.base.ID.Index:i] {
		if e.Kind != codec.EntryMembership {
			continue
		}
		m, _, err := codec.ReadMembership(e.Data)
		if err != nil {
			g.s.Fatal(err)
		}
		b.Membership = codec.MembershipRecord{ID: e.ID, Membership: m}
	}
	return &b
}

// purgeModel removes the entries up to the end of a frame from the model and returns the base to
// submit.
func (g *group) purgeModel(to codec.Index) *codec.LogBase {
	b := g.baseAt(to)
	g.base = *b
	for len(g.starts) > 0 && g.starts[0] <= to {
		g.starts = g.starts[1:]
	}
	return b
}

// jumpModel replaces the model by a base and returns that. With an address, the base has a
// membership at the index before it.
func (g *group) jumpModel(to codec.LogID, address string) *codec.LogBase {
	g.base = codec.LogBase{ID: to}
	if address != "" {
		id := codec.LogID{Leader: to.Leader, Index: to.Index - 1}
		g.base.Membership = codec.MembershipRecord{ID: id, Membership: members(address)}
	}
	g.entries, g.starts = make([]codec.Entry, to.Index), nil
	b := g.base
	return &b
}

// submit submits a write with the next sequence number, which it returns. It then overwrites the
// LogWrite, as callers may.
func (g *group) submit(w codec.LogWrite) uint64 {
	g.seq++
	return g.submitAs(g.seq, w)
}

func (g *group) submitAs(seq uint64, w codec.LogWrite) uint64 {
	g.seq, w.Seq = seq, seq
	if w.HasVote {
		g.vote = w.Vote
	}
	g.commit = max(g.commit, w.Commit)
	g.reports.mu.Lock()
	g.reports.submitted = seq
	g.reports.mu.Unlock()
	g.log.Submit(&w)
	w = codec.LogWrite{Seq: 1, HasVote: true, Vote: codec.Vote{Leader: codec.LeaderID{Term: 999, Node: 999}}, HasTruncate: true}
	return seq
}

func (g *group) append(n, size int) uint64 { return g.submit(codec.LogWrite{Frame: g.normal(n, size)}) }

// appendMany appends frames with one command each up to an index, and waits for them.
func (g *group) appendMany(to codec.Index, size int) {
	g.s.Helper()
	for g.last() < to {
		g.append(1, size)
	}
	g.wait(g.seq)
}

func (g *group) truncate(to codec.Index) uint64 {
	g.truncateModel(to)
	return g.submit(codec.LogWrite{HasTruncate: true, Truncate: to})
}

// purge submits a purge up to the end of a frame.
func (g *group) purge(to codec.Index) uint64 {
	return g.submit(codec.LogWrite{Purge: g.purgeModel(to)})
}

func (g *group) jump(to codec.LogID, address string) uint64 {
	return g.submit(codec.LogWrite{Jump: g.jumpModel(to, address)})
}

// close closes the group, but not its log. All writes must then be reported.
func (g *group) close() {
	g.s.Helper()
	l, ok := g.log.(interface{ Close() error })
	if !ok {
		g.s.Fatalf("storagetest: LogConfig.Removes is set, but %T has no method Close() error", g.log)
	}
	if err := l.Close(); err != nil {
		g.s.Fatalf("group %d: Close: %v", g.id, err)
	}
	if seq, _, err := g.reports.lastReport(); seq != g.seq || err != nil {
		g.s.Fatalf("group %d: reported up to %d with %v when Close returned, want %d", g.id, seq, err, g.seq)
	}
}

// openInSameLog opens a closed group again while the log is open, and compares it with its model.
func (g *group) openInSameLog() {
	g.s.Helper()
	state := g.openAgain()
	if g.checkState(state); state.CleanClose {
		g.s.Fatalf("group %d: CleanClose is true, but only the group was closed", g.id)
	}
	g.check()
}

// remove removes the group and closes it.
func (g *group) remove() {
	g.s.Helper()
	g.submit(codec.LogWrite{Remove: true, Commit: g.commit})
	g.close()
	g.removed = codec.Removal{Vote: g.vote, Lives: g.removed.Lives + 1}
	g.base, g.entries, g.starts, g.commit = codec.LogBase{}, nil, nil, 0
}

// reported waits until a write or an error is reported.
func (g *group) reported(seq uint64) error {
	g.s.Helper()
	timer := time.NewTimer(g.s.config.Patience)
	defer timer.Stop()
	for {
		g.reports.mu.Lock()
		got, err, changed := g.reports.seq, g.reports.err, g.reports.changed
		g.reports.mu.Unlock()
		if got >= seq || err != nil {
			return err
		}
		select {
		case <-changed:
		case <-timer.C:
			g.s.Fatalf("group %d: write %d was not reported within %v; the newest reported one is %d", g.id, seq,
				g.s.config.Patience, got)
		}
	}
}

func (g *group) wait(seq uint64) {
	g.s.Helper()
	if err := g.reported(seq); err != nil {
		g.s.Fatalf("group %d: flushed was called with the error %v", g.id, err)
	}
}

type answer struct {
	frame codec.Frame
	err   error
}

// readBack calls ReadFrame. It fails if done is called more than once.
func (g *group) readBack(i codec.Index) (codec.Frame, error) {
	g.s.Helper()
	replies := expect[answer](fmt.Sprintf("ReadFrame(%d)", i), 1)
	g.log.ReadFrame(i, func(f codec.Frame, err error) { replies.put(answer{f, err}) })
	a := replies.only(g.s)
	return a.frame, a.err
}

// read returns the frame that contains an index, from memory or storage.
func (g *group) read(i codec.Index) codec.Frame {
	g.s.Helper()
	f, ok := g.log.Frame(i)
	if ok {
		return f
	}
	f, err := g.readBack(i)
	if err != nil {
		g.s.Fatalf("group %d: reading index %d, with %d to %d in the log: %v", g.id, i, g.base.ID.Index+1, g.last(), err)
	}
	return f
}

// check compares the group's log with the model, frame by frame and entry by entry, and reads
// beyond its ends.
func (g *group) check() {
	g.s.Helper()
	for n, first := range g.starts {
		last := g.last()
		if n+1 < len(g.starts) {
			last = g.starts[n+1] - 1
		}
		g.checkFrame(g.read(first), first, last)
		g.checkFrame(g.read(last), first, last)
	}
	for _, i := range []codec.Index{0, g.base.ID.Index, g.last() + 1, g.last() + 1000} {
		g.checkNotHeld(i)
	}
}

func (g *group) checkFrame(f codec.Frame, first, last codec.Index) {
	g.s.Helper()
	if f.IsZero() {
		g.s.Fatalf("group %d: the frame for index %d is empty", g.id, first)
	}
	m, head := f.Meta(), g.entries[first-1]
	if m.Group != g.id || m.First != first || m.Last() != last || m.Kind != head.Kind || m.Leader != head.ID.Leader ||
		m.Size != len(f.Bytes()) {
		g.s.Fatalf("group %d: frame %+v, want entries %d to %d of kind %v by leader %v", g.id, m, first, last, head.Kind,
			head.ID.Leader)
	}
	if m.HeaderOnly {
		if head.Data != nil {
			g.s.Fatalf("group %d: frame %+v came back without its entries", g.id, m)
		}
		return
	}
	if _, n, err := codec.ReadFrame(f.Bytes()); err != nil || n != len(f.Bytes()) {
		g.s.Fatalf("group %d: frame %+v has invalid bytes: %v", g.id, m, err)
	}
	entries, err := f.AppendEntries(nil)
	if err != nil {
		g.s.Fatalf("group %d: frame %+v: %v", g.id, m, err)
	}
	for _, e := range entries {
		if want := g.entries[e.ID.Index-1]; e.ID != want.ID || e.Kind != want.Kind || !bytes.Equal(e.Data, want.Data) {
			g.s.Fatalf("group %d: index %d holds %v of kind %v with %.80q, want %v of kind %v with %.80q",
				g.id, e.ID.Index, e.ID, e.Kind, e.Data, want.ID, want.Kind, want.Data)
		}
	}
}

// checkNotHeld checks that neither Frame nor ReadFrame returns an index.
func (g *group) checkNotHeld(i codec.Index) {
	g.s.Helper()
	if f, ok := g.log.Frame(i); ok {
		g.s.Fatalf("group %d: Frame(%d) returned %+v, but the log holds %d to %d", g.id, i, f.Meta(), g.base.ID.Index+1, g.last())
	}
	if f, err := g.readBack(i); err == nil {
		g.s.Fatalf("group %d: ReadFrame(%d) returned %+v, but the log holds %d to %d", g.id, i, f.Meta(), g.base.ID.Index+1, g.last())
	}
}

// checkState compares the state that Group returned with the model.
func (g *group) checkState(state codec.LogState) {
	g.s.Helper()
	if state.Vote != g.vote {
		g.s.Fatalf("group %d: vote %v, want %v", g.id, state.Vote, g.vote)
	}
	if was := state.Removed != nil; was != (g.removed.Lives > 0) || was && *state.Removed != g.removed {
		g.s.Fatalf("group %d: removal %+v, want %+v", g.id, state.Removed, g.removed)
	}
	if err := state.Base.Validate(); err != nil {
		g.s.Fatalf("group %d: base %+v: %v", g.id, state.Base, err)
	}
	if got, want := codec.AppendLogBase(nil, &state.Base), codec.AppendLogBase(nil, &g.base); !bytes.Equal(got, want) {
		g.s.Fatalf("group %d: base %+v, want %+v", g.id, state.Base, g.base)
	}
	if state.Commit > g.commit {
		g.s.Fatalf("group %d: saved commit %d, but the newest submitted one is %d", g.id, state.Commit, g.commit)
	}
	frames := framesOf(&state)
	if len(frames) != len(g.starts) {
		g.s.Fatalf("group %d: %d frames, want %d, of entries %d to %d", g.id, len(frames), len(g.starts),
			g.base.ID.Index+1, g.last())
	}
	for n, m := range frames {
		if f := g.read(g.starts[n]); f.Meta() != m {
			g.s.Fatalf("group %d: the state contains frame %+v, but reading it returns %+v", g.id, m, f.Meta())
		}
	}
	g.checkMemberships(state.Memberships)
}

func framesOf(state *codec.LogState) (frames []codec.FrameMeta) {
	for f := range state.All() {
		frames = append(frames, *f)
	}
	return frames
}

func (g *group) checkMemberships(got []codec.MembershipRecord) {
	g.s.Helper()
	n := 0
	for _, e := range g.entries[g.base.ID.Index:] {
		if e.Kind != codec.EntryMembership {
			continue
		}
		if n == len(got) || got[n].ID != e.ID || !bytes.Equal(codec.AppendMembership(nil, &got[n].Membership), e.Data) {
			g.s.Fatalf("group %d: memberships %+v, want entry %[4]v as number %[3]d", g.id, got, n, e.ID)
		}
		n++
	}
	if n != len(got) {
		g.s.Fatalf("group %d: %d memberships, want %d", g.id, len(got), n)
	}
}
