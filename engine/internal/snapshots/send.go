package snapshots

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/engine/internal/slots"
	"github.com/millrace/millrace/wal/snapshot"
)

const (
	// shipRetryMin and shipRetryMax bound the time between a sender's requests for how much its
	// peer holds.
	shipRetryMin, shipRetryMax = 50 * time.Millisecond, time.Second
	// shipSilenceMax is how long a peer may be silent before its sender gives up. The core requests
	// another one once the peer is heard again.
	shipSilenceMax = 30 * time.Second
	// progressInterval is how often the progress of a sender is logged.
	progressInterval = 10 * time.Second
	// sendRetryMin and sendRetryMax bound the wait after a sender has failed.
	sendRetryMin, sendRetryMax = 200 * time.Millisecond, 30 * time.Second
	// installTimeouts is how many election timeouts a peer that holds the whole file may keep
	// others waiting. There must be a limit, because a peer may never install the file, for example
	// if its own files are from an earlier cluster.
	installTimeouts = 5
)

// sending sends snapshots to the peers that lack purged entries, at most [Config].SnapshotsSentMax at a
// time.
//
// Owner: the member's rounds.
type sending struct {
	g     *Group
	sends []*send                // by peer, ascending
	peers []consensus.PeerStatus // as of the last round with sends
	ratio ratioReport
}

// send is a leader's work for one such peer.
//
// Owner: the member's rounds.
type send struct {
	to consensus.SnapshotSend // newest request of the core
	// asked is the time at which it began to wait for its turn.
	asked  consensus.Instant
	sender *shipment.Sender // nil while it waits for its turn, a snapshot or a retry
	info   snapshot.Info    // what it sends; without size and hash while that is written
	draft  *draft           // of info, if the peer got its start while it was written
	// ticket is its slot among the transfers of all groups, or its place in the queue for one. It
	// is nil before it asks, and once the peer holds the whole file.
	ticket *slots.Ticket
	// held is how many bytes of the file the peer had when [sending.noteHeld] last saw a change. A
	// new sender inherits the value until that next runs.
	held int64
	// install is the time by which the peer should have installed the snapshot. It is 0 until the
	// peer holds the whole file.
	install consensus.Instant
	// retry is the earliest time at which the next sender may start after a failure.
	retry   consensus.Instant
	backoff time.Duration
	alive   bool // the peer has recently answered
	// told is the time at which its progress was last logged.
	told consensus.Instant
	// unblocks says that the peer gets a base without a state first; see unblock.go.
	unblocks bool
	stall    stall
	heldBack heldBack // for how long the default rate limit has slowed the transfer
}

// stop gives up the slot and the sender, if there are any. It reports no
// [contract.SnapshotSendEnded], and not all callers do: a transfer ends without one if the vote
// changes, if the peer needs another snapshot, or if the group stops.
func (s *send) stop() {
	s.ticket.End()
	s.ticket, s.install = nil, 0
	if s.sender != nil {
		s.sender.Stop()
		s.sender = nil
	}
}

// find returns the work for a peer, nil for none, and its position in sends.
func (ss *sending) find(peer codec.NodeID) (*send, int) {
	i, found := slices.BinarySearchFunc(ss.sends, peer, func(s *send, id codec.NodeID) int { return cmp.Compare(s.to.To, id) })
	if !found {
		return nil, i
	}
	return ss.sends[i], i
}

// want notes the core's request, and stops a sender that no longer satisfies it.
func (ss *sending) want(w consensus.SnapshotSend) {
	g := ss.g
	s, at := ss.find(w.To)
	if s == nil {
		s = &send{asked: g.member.Now(), stall: stall{since: g.member.Now()}}
		ss.sends = slices.Insert(ss.sends, at, s)
	}
	otherKind := w.MetadataOnly != s.to.MetadataOnly
	s.to = w
	if s.sender == nil {
		return
	}
	tooOld := s.info.Base.ID.Index < w.AtLeast
	if tooOld || otherKind || s.sender.Vote() != g.member.Status().Vote {
		s.stop()
		return
	}
	s.sender.SetStream(w.Stream)
}

func (ss *sending) round() {
	g := ss.g
	now := g.member.Now()
	// A node that no longer leads has no peers here, which ends all its sends.
	ss.peers = ss.peers[:0]
	if g.member.Status().Role == consensus.Leader {
		ss.peers = g.member.Core().Peers(ss.peers)
	}
	all := ss.sends
	remaining := all[:0]
	for _, s := range all {
		i := slices.IndexFunc(ss.peers, func(p consensus.PeerStatus) bool { return p.Node == s.to.To })
		if i < 0 || !ss.peers[i].Snapshot {
			ss.finish(s)
			continue
		}
		ss.update(s, &ss.peers[i], now)
		remaining = append(remaining, s)
	}
	clear(all[len(remaining):])
	ss.sends = remaining
	if len(remaining) < len(all) {
		// The log may have kept entries for the peers whose sends have ended.
		g.purge()
	}
	ss.startWaiting()
	if run := g.create.running; run != nil {
		run.awaited.Store(slices.ContainsFunc(ss.sends, ss.awaitsWriter))
	}
}

// update does one round's work for a peer that still needs a snapshot. It may stop the sender, and
// [sending.startWaiting] then starts another.
func (ss *sending) update(s *send, peer *consensus.PeerStatus, now consensus.Instant) {
	g := ss.g
	// A sender's chunks carry the vote with which it began, and a peer refuses chunks whose vote
	// differs from its current one.
	if s.sender != nil && s.sender.Vote() != g.member.Status().Vote {
		s.stop()
	}
	ss.unblock(s, peer)
	s.alive = peer.LastHeard.Add(g.cfg.ElectionTimeoutMax) > now
	ss.noteHeld(s)
	ss.tellProgress(s)
	ss.noteHeldBack(s)
}

// isSending reports whether a transfer is under way.
func (ss *sending) isSending() bool {
	return slices.ContainsFunc(ss.sends, func(s *send) bool { return s.sender != nil })
}

// awaitsWriter reports whether a peer gets the snapshot that is being written, or waits for its
// end.
func (ss *sending) awaitsWriter(s *send) bool {
	if s.sender != nil {
		// The size is 0 until the draft is complete. A base alone has no size either, but no draft.
		return s.draft != nil && s.info.Size == 0
	}
	if !s.alive {
		return false
	}
	_, exists := ss.sendable(s)
	return !exists
}

// noteHeld gives the slot back once the peer holds the whole file.
func (ss *sending) noteHeld(s *send) {
	if s.sender == nil || s.install != 0 {
		return
	}
	switch held := s.sender.Progress().Held; {
	case held >= s.info.Size && s.info.Size > 0:
		// A size of 0 would mean an unfinished draft or a base alone, and so no whole file to hold.
		s.ticket.End()
		s.ticket, s.install = nil, ss.g.member.Now().Add(installTimeouts*ss.g.cfg.ElectionTimeoutMax)
	case held != s.held:
		// Renew the slot only on progress, so that a stuck peer does not keep other groups waiting.
		// The sender of a file already has its slot, so TryHold can't fail and only notes the time.
		s.held = held
		s.ticket.TryHold()
	}
}

// finish ends the work for a peer that no longer needs a snapshot from this node.
func (ss *sending) finish(s *send) {
	g := ss.g
	if s.sender != nil {
		p := s.sender.Progress()
		g.log.Info("snapshot sending finished", "peer", s.to.To, "snapshot", s.info.Base.ID,
			"bytes", p.Size, "held", p.Held, "sent", p.Sent, "resent", p.Again, "waited", g.env.Now().Sub(p.Began))
		g.env.Tell(contract.SnapshotSendEnded{Peer: s.to.To, Snapshot: s.info.Base.ID})
	}
	s.stop()
}

func (ss *sending) tellProgress(s *send) {
	g := ss.g
	if s.sender == nil || g.member.Now() < s.told.Add(progressInterval) {
		return
	}
	s.told = g.member.Now()
	p := s.sender.Progress()
	g.log.Info("sending snapshot", "peer", s.to.To, "snapshot", s.info.Base.ID, "bytes", p.Size, "held", p.Held)
}

// startWaiting starts senders for the peers that have waited longest. A peer that does not answer
// would only block others.
func (ss *sending) startWaiting() {
	g := ss.g
	running := 0
	var waiting []*send
	for _, s := range ss.sends {
		switch {
		case s.sender != nil:
			running++
		case g.member.Now() >= s.retry && s.alive:
			waiting = append(waiting, s)
		}
	}
	slices.SortFunc(waiting, func(a, b *send) int {
		return cmp.Or(cmp.Compare(a.asked, b.asked), cmp.Compare(a.to.To, b.to.To))
	})
	for _, s := range waiting {
		info, ok := ss.sendable(s)
		if !ok {
			d := ss.draftFor(s)
			if d == nil {
				// The peer waits until [creating.round] has taken a snapshot for it.
				continue
			}
			info = d.info
		}
		if running >= g.cfg.SnapshotsSentMax {
			// The stuck sender stops before this peer asks for a slot. If other groups get the
			// slots, neither transfer runs for a while.
			postponed := ss.postponeStuckSender()
			if !postponed {
				return
			}
			running--
		}
		// A base alone reads no file, so it needs no slot.
		if !s.onlyBase() {
			granted := g.askForSlot(&s.ticket, g.limits.Send)
			if !granted {
				continue
			}
		}
		running++
		ss.startSender(s, info)
	}
}

// postponeStuckSender makes room for a waiting peer. It stops one sender whose peer no longer
// answers, or does not install the file that it holds, and reports whether there was one. That
// transfer continues once its peer answers and it has a slot again. The event carries
// [shipment.ErrSilent] in both cases, even though a peer that does not install may still answer.
func (ss *sending) postponeStuckSender() bool {
	g := ss.g
	i := slices.IndexFunc(ss.sends, func(s *send) bool {
		if s.sender == nil {
			return false
		}
		return !s.alive || (s.install != 0 && g.member.Now() > s.install)
	})
	if i < 0 {
		return false
	}
	s := ss.sends[i]
	g.log.Info("snapshot sending postponed: the peer is making no progress, and another one is waiting",
		"peer", s.to.To, "snapshot", s.info.Base.ID, "held", s.sender.Progress().Held)
	g.env.Tell(contract.SnapshotSendEnded{Peer: s.to.To, Snapshot: s.info.Base.ID, Cause: shipment.ErrSilent})
	s.stop()
	s.asked = g.member.Now()
	return true
}

// sendable returns a snapshot that the peer can get now. A witness needs no state, and so no file.
func (ss *sending) sendable(s *send) (snapshot.Info, bool) {
	g := ss.g
	if s.to.MetadataOnly {
		return snapshot.Info{Base: *s.to.Base}, true
	}
	if s.unblocks {
		return snapshot.Info{Base: g.newest.Base, Past: g.newest.Past}, true
	}
	return g.find(s.to.AtLeast, withState)
}

// wantsSnapshot reports whether a peer needs a snapshot that does not exist yet.
func (ss *sending) wantsSnapshot() bool {
	for _, s := range ss.sends {
		ready := s.sender == nil && ss.g.member.Now() >= s.retry && s.alive
		if !ready {
			continue
		}
		// Given is the last index handed to the state machine. A snapshot that is taken before that
		// reaches AtLeast would be too old.
		if _, exists := ss.sendable(s); !exists && s.to.AtLeast <= ss.g.member.Given() {
			return true
		}
	}
	return false
}

func (ss *sending) startSender(s *send, info snapshot.Info) {
	g := ss.g
	header := codec.Message{
		Kind: codec.MessageSnapshot, Group: g.cfg.Group, Vote: g.member.Status().Vote, Log: info.Base.ID,
	}
	if m := g.member.Core().Membership(); m != nil {
		header.Mode = m.Mode
	}
	s.info = info
	to := s.to.To
	var sender *shipment.Sender
	ended := func(err error) {
		// This runs in a later round, when the sender may have been stopped or replaced.
		if s.sender == sender {
			ss.failed(s, err)
		}
	}
	sc := shipment.SenderConfig{
		Peer: to, Header: header, ID: info.ID(), SnapshotChunkBytes: g.cfg.SnapshotChunkBytes, SnapshotWindowBytes: g.cfg.SnapshotWindowBytes,
		Limit: g.limits.sendRate, Pace: g.transferPace(),
		RetryMin: shipRetryMin, RetryMax: shipRetryMax, SilenceMax: shipSilenceMax, Send: g.env.Send,
		Open:  func() (shipment.File, error) { return g.store.OpenRaw(info) },
		Ended: func(err error) { g.env.Post(func() { ended(err) }) },
		Drive: g.env.Drive, Now: g.env.Now,
	}
	if s.onlyBase() {
		sc.ID = codec.SnapshotID{Log: info.Base.ID}
		sc.Base = &info.Base
		sc.Open = nil
	}
	ss.useDraft(s, &sc)
	// The peer will lack the entries from which it could compute the digest of its log, so it
	// continues from this one. It needs that when it installs the snapshot, so the digest goes
	// first.
	past := info.Past
	if past.Origin == 0 {
		// No digest came with the snapshot, but the member may still know it.
		past = g.member.DigestAt(info.Base.ID.Index)
	}
	g.member.SendSnapshotDigest(to, info.Base.ID, past)
	sender = shipment.NewSender(sc, s.to.Stream)
	s.sender, s.told = sender, g.member.Now()
	if !s.onlyBase() {
		ss.reportRatio(to)
	}
	g.env.Tell(contract.SnapshotSendStarted{Peer: to, Snapshot: info.Base.ID, Bytes: info.Size})
	g.log.Info("snapshot sending started", "peer", to, "snapshot", info.Base.ID, "bytes", event.UnlessZero(info.Size))
}

// failed handles a sender that ended early. The core decides when the peer gets another snapshot.
func (ss *sending) failed(s *send, err error) {
	g := ss.g
	to, info := s.to.To, s.info
	g.log.Warn("snapshot sending failed; look for a refusal in the peer's log, or else check the link and this node's disk",
		"peer", to, "snapshot", info.Base.ID, "held", s.sender.Progress().Held, "error", err)
	g.env.Tell(contract.SnapshotSendEnded{Peer: to, Snapshot: info.Base.ID, Cause: err})
	s.stop()
	s.backoff = min(max(2*s.backoff, sendRetryMin), sendRetryMax)
	s.retry = g.member.Now().Add(s.backoff)
	// The peer goes behind the others that wait.
	s.asked = g.member.Now()
	if errors.Is(err, shipment.ErrAbandoned) {
		// This node gave up the draft. The core would count the loss against the peer, and in the
		// end stop keeping the log for it.
		return
	}
	if errors.Is(err, shipment.ErrDamaged) || Unreadable(err) {
		ss.suspect(info)
	}
	g.member.Step(consensus.Input{Kind: consensus.InputSnapshotLost, Peer: to})
}

// suspect checks a snapshot that could not be read, or that a peer could not verify. If the local
// copy is damaged, another one is sent.
func (ss *sending) suspect(info snapshot.Info) {
	g := ss.g
	g.env.Run(func() {
		err := g.store.Verify(info)
		if errors.Is(err, snapshot.ErrNotHeld) {
			return // a newer one is sent
		}
		what := "snapshot could not be verified; check the disk"
		if Unreadable(err) {
			what = `snapshot is damaged and will not be sent again; see "Damaged snapshots" in docs/operations.md`
			setAsideErr := g.SetAside(info, err)
			err = errors.Join(err, setAsideErr)
		}
		if err != nil {
			g.env.Post(func() { g.log.Error(what, "snapshot", info.Base.ID, "error", err) })
		}
	})
}

func (ss *sending) replied(p *codec.Packet) {
	if s, _ := ss.find(p.Node); s != nil && s.sender != nil {
		s.sender.Reply(&p.Message)
	}
}

// broken handles a lost connection. The receiver's replies may be lost, so the sender asks again.
func (ss *sending) broken(peer codec.NodeID) {
	if s, _ := ss.find(peer); s != nil && s.sender != nil {
		s.sender.Broken()
	}
}

// deadline returns the time of the next retry. It leaves out the times by which peers should have
// installed: those matter only if another peer waits, and a leader's heartbeats cause rounds
// anyway.
func (ss *sending) deadline() consensus.Instant {
	at := consensus.Never
	for _, s := range ss.sends {
		if s.sender == nil && s.retry > ss.g.member.Now() {
			at = min(at, s.retry)
		}
	}
	return at
}

func (ss *sending) stop() {
	for _, s := range ss.sends {
		s.stop()
	}
}

// endSlots gives back the slots that the peers hold or wait for.
func (ss *sending) endSlots() {
	for _, s := range ss.sends {
		s.ticket.End()
	}
}
