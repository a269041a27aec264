package simulation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/session"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/snapshot"
)

// With [Options].OnDisk, state machines keep their own state. Like a database that writes in the
// background, each restarts with what it has synced and any number of the changes after that. In
// half of their lives, they also sync in the background.

// database is what a state machine has stored, over all its lives.
type database struct {
	// states are the durable state and those after it, in order. Without any it is empty.
	states []storedState
	// syncing is set from StartSync until the node has waited for it, or restarts.
	syncing bool
}

type storedState struct {
	effect
	id codec.LogID
}

func (d *database) clone() database { return database{states: slices.Clone(d.states)} }

func (d *database) newest() storedState {
	if len(d.states) == 0 {
		return storedState{}
	}
	return d.states[len(d.states)-1]
}

// keep makes one state durable, and drops all others.
func (d *database) keep(s storedState) { d.states = append(d.states[:0], s) }

// diskMachine is a [machine] that is a [contract.Adopter].
type diskMachine struct{ *machine }

func (m diskMachine) store(id codec.LogID) {
	d := &m.n.database
	d.states = append(d.states, storedState{effect{m.index, m.hash}, id})
}

// EstimateStateBytes implements [contract.SizeEstimator]. The size is unknown in a third of the
// runs.
func (m diskMachine) EstimateStateBytes() int64 {
	return []int64{0, 20 << 10, 200 << 10}[mix(m.n.s.seed, 0xe571)%3]
}

// Applied implements [contract.OnDisk]. It decides what the end of the last life has left.
func (m diskMachine) Applied() (codec.LogID, error) {
	n, kept := m.n, storedState{}
	if count := len(n.database.states); count > 0 {
		at := []int{0, count - 1, n.rng.IntN(count)}[n.rng.IntN(3)]
		kept = n.database.states[at]
		n.s.counts[CountUnsynced] += count - 1 - at
	}
	n.database.keep(kept)
	n.database.syncing = false
	m.resume(kept.effect)
	n.s.tracef("the state machine of node %d has kept the entries up to %v", n.id, kept.id)
	return kept.id, nil
}

// Sync implements [contract.OnDisk].
func (m diskMachine) Sync() (codec.LogID, error) {
	m.checkNoSync("Sync")
	newest := m.n.database.newest()
	m.n.database.keep(newest)
	return newest.id, nil
}

// backgroundMachine is a [diskMachine] that is a [contract.BackgroundSyncer].
type backgroundMachine struct{ diskMachine }

// syncsInBackground reports whether the state machine of a node's current life does.
func (n *node) syncsInBackground() bool { return mix(n.s.seed, uint64(n.id)<<32|uint64(n.life))%2 == 0 }

// StartSync implements [contract.BackgroundSyncer]. Nothing becomes durable before the node waits,
// and then perhaps more than it has asked for.
func (m backgroundMachine) StartSync() (func() (codec.LogID, error), error) {
	m.checkNoSync("StartSync")
	n, life, asked := m.n, m.n.life, len(m.n.database.states)-1
	n.database.syncing = true
	return func() (codec.LogID, error) {
		if n.life != life || n.s.over() {
			return codec.LogID{}, errDown
		}
		d := &n.database
		ahead := len(d.states) - 1 - asked
		if ahead > 0 {
			n.s.counts[CountOverlappedSyncs]++
		}
		d.states, d.syncing = d.states[asked+n.rng.IntN(ahead+1):], false
		return d.states[0].id, nil
	}, nil
}

// checkNoSync checks that a call does not overlap with a sync in the background.
func (m diskMachine) checkNoSync(call string) {
	if m.n.database.syncing {
		m.n.s.violate("node %d calls %s while its state machine syncs in the background", m.n.id, call)
	}
}

// Apply implements [contract.StateMachine]. It stores each entry by itself, so that a life may
// begin within a frame.
func (m diskMachine) Apply(entries []codec.Entry, results []contract.Result) error {
	for i := range entries {
		m.checkDurable(entries[i].ID)
		if err := m.machine.Apply(entries[i:i+1], results[i:i+1]); err != nil {
			return err
		}
		m.store(entries[i].ID)
	}
	return nil
}

// Tick implements [contract.Ticker].
func (m diskMachine) Tick(e codec.Entry) error {
	m.checkDurable(e.ID)
	err := m.machine.Tick(e)
	m.store(e.ID)
	return err
}

// checkDurable checks that a crash can't leave the state machine ahead of the log.
func (m diskMachine) checkDurable(id codec.LogID) {
	if n := m.n; !n.ghost.disk.holds(id) && id.Index > n.snaps.durable {
		n.s.violate("node %d applies %v to a state on disk, but its log is durable only up to %v", n.id, id, n.ghost.disk.last())
	}
}

// diskSource is a state followed by the ID of its last entry.
type diskSource struct {
	*source
	id codec.LogID
}

// WriteTo implements [contract.SnapshotSource].
func (s diskSource) WriteTo(w io.Writer) (int64, error) {
	b, err := binary.Append(s.bytes(), binary.LittleEndian, s.id)
	if err != nil {
		return 0, err
	}
	return bytes.NewReader(b).WriteTo(w)
}

// Snapshot implements [contract.Snapshotter].
func (m diskMachine) Snapshot() (contract.SnapshotSource, error) {
	return diskSource{&source{m.index, m.hash}, m.n.database.newest().id}, nil
}

// Restore implements [contract.Snapshotter].
func (m diskMachine) Restore(r io.Reader) error {
	rest, err := m.load(r)
	if err != nil {
		return err
	}
	var id codec.LogID
	if _, err := binary.Decode(rest, binary.LittleEndian, &id); err != nil {
		return fmt.Errorf("%w: Restore gets a state of another log: %w", ErrViolation, err)
	}
	m.store(id)
	return nil
}

// Adopt implements [contract.Adopter].
func (m diskMachine) Adopt(r io.Reader, at codec.LogID) error {
	if _, err := m.load(r); err != nil {
		return err
	}
	m.n.s.counts[CountAdopted]++
	m.store(at)
	return nil
}

// load loads a state, and returns the bytes after it.
func (m diskMachine) load(r io.Reader) (rest []byte, err error) {
	m.checkNoSync("Restore or Adopt")
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	size := len(b)
	if size >= 16 {
		size = min(size, len((&source{hash: binary.LittleEndian.Uint64(b[8:])}).bytes()))
	}
	return b[size:], m.machine.Restore(bytes.NewReader(b[:size]))
}

// isAheadOfLog reports whether a starting node's database has an entry that neither its log nor its
// snapshot reaches. The start must refuse such a node.
func (n *node) isAheadOfLog(from *snapshots.StartPoint) bool {
	return n.database.newest().id.Index > max(n.ghost.disk.last().Index, from.Base.ID.Index)
}

// sessionTable decodes captured sessions.
func (n *node) sessionTable(captured []byte) *session.Table {
	header := len(pipeline.NoSessions(codec.LogID{})) - len(session.NewTable().AppendTo(nil))
	table, err := session.ReadTable(captured[min(header, len(captured)):])
	if err != nil {
		n.s.violate("node %d has captured sessions that can't be read: %v", n.id, err)
		return session.NewTable()
	}
	return table
}

// withoutAnswers describes how captured sessions would treat each command of the run if it were
// repeated. That must be equal on all nodes, although sessions that were rebuilt from the log lack
// some answers.
func (n *node) withoutAnswers(captured []byte) []byte {
	table := n.sessionTable(captured)
	b := fmt.Appendln(nil, table.Len(), table.Time())
	for i := range n.s.workload.ops {
		o := &n.s.workload.ops[i]
		if o.session == nil {
			continue
		}
		v := table.Begin(codec.LogID{}, &session.Entry{Op: session.OpCommand, Session: o.in, Serial: o.serial})
		// The entry has no data, so this tells whether the table has the command's digest.
		reused, hasDigest := v.Err.(*contract.SerialReusedError)
		if hasDigest {
			v.At, v.Err = reused.LogID, nil
		}
		if v.Do {
			table.Lose(o.in, o.serial)
		}
		if applied, ok := errors.AsType[*contract.AppliedError](v.Err); ok {
			v.At, v.Err = applied.LogID, nil
		}
		b = fmt.Appendln(b, v.Do, v.At, v.Err, hasDigest)
	}
	return b
}

// expectSessions is called before the applier of a node is closed. The returned function checks
// that the answers of sessions were saved, so that the next life need not rebuild any from the log,
// unless a failure, a disk fault or a restore prevents that.
func (n *node) expectSessions() (check func()) {
	if !n.s.opts.OnDisk || n.witness || n.member.Failure() != nil {
		return func() {}
	}
	hasClients, before, from := false, n.snaps.State(), n.appliedTo()
	n.applier.Capture(func(c pipeline.Captured, err error) {
		hasClients = err == nil && n.sessionTable(pipeline.WithoutSums(c.Sessions)).HasClients()
	})
	return func() {
		n.snaps.noteDurable()
		isRestore := func(e ghostEntry) bool { return e.kind == codec.EntryRestore }
		opened := slices.ContainsFunc(n.ghost.mem.entries[from:n.appliedTo()], isRestore)
		restoring := before.Installing || before.Collecting || opened || n.status.WantsSnapshot
		switch {
		case !hasClients || restoring || n.snaps.metDiskFault || n.ending:
		case n.snaps.durable < n.appliedTo() && !n.snapshotDamaged:
			n.s.violate("node %d is closed at %d, and has saved the answers of sessions only up to %d", n.id, n.appliedTo(), n.snaps.durable)
		default:
			n.s.counts[CountSavedSessions]++
		}
	}
}

// closeWithSessions restarts the leader of a healthy cluster if it keeps its state on disk. It must
// save the answers of any sessions; see [node.expectSessions].
func (s *run) closeWithSessions() {
	l := s.leader()
	if s.over() || !s.opts.OnDisk || l == nil {
		return
	}
	life := l.life
	l.retire()
	s.await("the end of a leader that closes", func() bool { return !l.up || l.life != life })
	l.start()
	s.await("equal logs after a close with sessions", s.settled)
}

// needPeerThatIsBehind makes the quorum of a healthy cluster depend on a follower that lacks purged
// entries, at a time when the leader can take no snapshot: during a restore, or after a crash.
// Writes must succeed all the same.
func (s *run) needPeerThatIsBehind() {
	if !s.opts.OnDisk || len(s.groups) > 1 {
		return
	}
	s.await("equal logs before a follower is left behind", s.settled)
	if s.over() {
		return
	}
	l, r := s.leader(), s.faults.rolls[ClassRestore]
	behind := s.dispensableFollower(l)
	if behind == nil || l.snapshotDamaged || !ordinaryVoter(s.check.newest(), l.id) {
		return
	}
	absent := s.withoutWhichNeeded(l, behind)
	if absent == nil {
		return
	}
	behind.stop()
	s.freshWrite()
	l.snaps.Ask(false, func(snapshot.Info, error) { l.snaps.greedy = true })
	l.wake()
	s.within(s.shape.timeout, func() bool { return l.status.Purged.Index > behind.ghost.disk.last().Index })
	s.freshWrite()
	restores := r.IntN(3) > 0
	if restores {
		s.admin.bringIn(l, r)
		s.within(s.shape.timeout, func() bool { return l.snaps.State().Collecting })
	}
	if l.leads() { // otherwise the newest entries may be on the absent nodes alone
		for _, n := range absent {
			n.stop()
		}
	}
	if !restores || r.IntN(2) == 0 {
		l.crash(r, false)
		l.start()
	}
	behind.start()
	s.within(8*s.shape.timeout, func() bool { return behind.status.WantsSnapshot })
	if r.IntN(2) == 0 {
		s.within(exponential(r, s.shape.flush), func() bool { return false })
		behind.crash(r, false)
		behind.start()
	}
	s.freshWrite()
	for _, n := range absent {
		n.start()
	}
	s.await("equal logs after a follower was left behind", s.settled)
	s.finally()
}

// withoutWhichNeeded returns nodes without which the leader still has its quorums, but only with
// the given follower. It returns nil if there are none.
func (s *run) withoutWhichNeeded(l, follower *node) (absent []*node) {
	m := s.check.newest()
	present := func(id codec.NodeID) bool { return s.member(s.node(id)) && !slices.Contains(absent, s.node(id)) }
	for _, n := range s.nodes {
		if n == l || n == follower || !s.member(n) {
			continue
		}
		absent = append(absent, n)
		if !elects(m, present) || !writes(m, present) {
			absent = absent[:len(absent)-1]
		}
	}
	if writes(m, func(id codec.NodeID) bool { return id != follower.id && present(id) }) {
		return nil
	}
	return absent
}
