package live

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/clock"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/join/search"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/internal/progress"
	"github.com/millrace/millrace/netio"
)

// Owner holds the parts that the members in one process share. A [Host] has one. So does a lone
// node, whose owner has a single group and ends with it. The fields don't change once it is open.
type Owner struct {
	cfg       *OwnerConfig
	members   roster
	Storage   *storage.Storage
	Log       contract.Log       // of all groups
	Transport contract.Transport // of all groups
	Registry  *identity.Registry
	finder    *search.Finder // nil without Config.Join
	Clock     *clock.Clock
	meters    snapshots.Meters

	// LastSought is the only field that changes later: the transport's goroutines set it. See
	// [replica.Bootstrap].
	LastSought atomic.Pointer[replica.Sought]
}

// roster gives an owner access to its members.
type roster interface {
	// Open returns the members that are open.
	Open() []*Server
	// memberOf returns the member of a group, or else whether the node may have data of the group.
	memberOf(codec.GroupID) (srv *Server, data bool)
	// Removed reports whether a group was removed from the node, and has not returned.
	Removed(codec.GroupID) bool
	// sought is told of the address of a node that looks for other members.
	sought(address string)
	// refuse reports that a peer has another incarnation than before.
	refuse(peer codec.NodeID, cause error)
}

// openOwner opens the storage, and makes a transport that has not been started.
func openOwner(c *OwnerConfig, of roster) (*Owner, error) {
	files, err := storage.Open(c.Storage)
	if err != nil {
		// If the log did not open, the start may be repeated, and still needs the program's
		// transport; see [storage.Config].MayRepeat.
		if c.Transport != nil && !storage.IsLogError(err) {
			err = errors.Join(err, c.Transport.Close())
		}
		return nil, err
	}
	o := &Owner{cfg: c, members: of, Storage: files, Log: files.Log(), Transport: c.Transport, Clock: clock.New(c.Clock)}
	if o.Transport == nil {
		if o.Transport, err = c.Network.open(o.Log.Incarnation()); err != nil {
			return nil, errors.Join(err, files.Close())
		}
	}
	o.meters = snapshots.Meters{
		Checking:  progress.NewMeter(c.Logs.Snapshots, progress.Checking),
		Restoring: progress.NewMeter(c.Logs.Snapshots, progress.Restoring),
		Replaying: progress.NewMeter(c.Logs.StateMachine, progress.Replaying),
	}
	o.Registry = newRegistry(o.node(), o.Log, o.Transport)
	o.finder = o.newFinder()
	return o, nil
}

// StartLone opens what a node that is no host needs, and starts its only member. repaired is nil
// unless the node has just set its data aside.
func (srv *Server) StartLone(c *OwnerConfig, repaired *storage.Repair) error {
	o, err := openOwner(c, lone{srv})
	if err != nil {
		return err
	}
	at := o.loneSeat()
	at.rejoined = rejoined(repaired, LoneGroup)
	if err := srv.Start(at); err != nil {
		return err
	}
	o.finder.Start()
	return nil
}

func (o *Owner) node() codec.NodeID { return o.cfg.Network.Node }

// dir returns the data directory, "" for none.
func (o *Owner) dir() string { return o.cfg.Storage.WAL.Dir }

// Link adds the functions with which the transport decides about peers, and answers their requests.
func (o *Owner) Link(l codec.Link) codec.Link {
	l.Incarnation, l.Knows = o.Log.Incarnation(), o.Registry.Knows
	l.PauseMax = o.cfg.ElectionTimeoutMax
	l.Uncommitted = o.Uncommitted
	l.Verify = func(id codec.NodeID, incarnation codec.Incarnation) error {
		err := o.Registry.Verify(id, incarnation)
		if err != nil {
			o.members.refuse(id, err)
		}
		return err
	}
	l.Answer = o.answer
	l.Sought = func(address string) {
		o.LastSought.Store(&replica.Sought{By: address, At: o.Clock.Now()})
		o.members.sought(address)
	}
	return l
}

// Uncommitted implements [codec.Link].Uncommitted.
func (o *Owner) Uncommitted(ctx context.Context, peer codec.NodeID) map[codec.GroupID]codec.Index {
	commits := map[codec.GroupID]codec.Index{}
	for _, srv := range o.members.Open() {
		if s := srv.Status(); s == nil || s.Leader.ID != o.node() {
			continue
		}
		now, err := srv.leading(ctx)
		if ctx.Err() != nil {
			return nil
		}
		lacksEntries := func(p consensus.PeerStatus) bool { return p.Node == peer && p.Match < now.last }
		waitsForPeer := err == nil && now.commit < now.last && slices.ContainsFunc(now.peers, lacksEntries)
		if waitsForPeer && o.electionMayHelp(&now, peer) {
			commits[srv.Group] = now.commit
		}
	}
	return commits
}

// electionMayHelp reports whether a leader that can't replicate to a peer could gain anything by
// losing its support. If not, reads would fail for nothing.
func (o *Owner) electionMayHelp(now *leading, peer codec.NodeID) bool {
	// Count only the votes that a successor is sure to get, or the group might have no leader even
	// after the link has recovered. This node has entries that the others lack, so it won't vote
	// for them. A witness may have those too, and can't lead itself.
	return now.members.IsVoter(peer) && consensus.CanElect(now.members, func(id codec.NodeID) bool {
		node, _ := now.members.Node(id)
		return id != o.node() && !node.Witness && now.hasHeard(id, o.cfg.ElectionTimeoutMax)
	})
}

// leading is what a member knows of its log and its peers at one moment.
type leading struct {
	at           consensus.Instant
	commit, last codec.Index
	members      *codec.Membership
	peers        []consensus.PeerStatus // none unless it leads
}

func (srv *Server) leading(ctx context.Context) (leading, error) {
	return srv.ask(ctx, func(l *loop) leading {
		s := l.Member.Core().Status()
		now := leading{at: l.Now(), commit: s.Commit, last: s.LastLog.Index, members: srv.Status().Membership}
		if s.Role == consensus.Leader {
			now.peers = l.Member.Core().Peers(nil)
		}
		return now
	})
}

// hasHeard reports whether a peer has acknowledged a message that is younger than age.
func (now *leading) hasHeard(id codec.NodeID, age time.Duration) bool {
	return slices.ContainsFunc(now.peers, func(p consensus.PeerStatus) bool { return p.Node == id && p.Silent(now.at) < age })
}

// now returns the time by the clock of all members.
func (o *Owner) now() time.Duration { return time.Duration(o.Clock.Now()) }

// Seat is what an owner gives to one member. It holds what differs between a lone node and a member
// on a [Host], as [storage.Rules] does for their files; see [Owner.loneSeat] and [Host.Seat].
type Seat struct {
	Owner *Owner
	Group codec.GroupID
	// Transport is the owner's own for a lone node, whose packets then pass no other layer.
	Transport contract.Transport
	// connect starts that transport with the member's link.
	connect func(codec.Link) error
	// drive returns two functions: call wakes the member for a round, and start begins its rounds.
	drive func(*loop) (call, start func())
	// leave is called when the member has left the protocol.
	leave func()
	// rejoined is the event for a member that returns after a repair, otherwise nil.
	rejoined *contract.Rejoined

	// These are zero for a lone node, which shares nothing.
	Parts          host.Parts        // of the limits for queues
	snapshotLimits *snapshots.Limits // to write, restore, send and receive snapshots
	joiners        *search.Shared
	Hosted         *Hosted
}

// loneSeat returns the seat of the only member, which has a goroutine to itself.
func (o *Owner) loneSeat() Seat {
	return Seat{
		Owner: o, Group: LoneGroup, Transport: o.Transport,
		connect: func(l codec.Link) error { return o.Transport.Start(o.Link(l)) },
		drive: func(l *loop) (call, start func()) {
			l.Runner = node.NewRunner(l, o.now)
			return l.Runner.Call, func() {
				// Goroutine: the group's loop; ended and awaited by Close.
				go l.Runner.Run()
			}
		},
		leave: o.finder.Stop,
	}
}

// lone implements [roster] for a node that is no host.
type lone struct{ srv *Server }

func (l lone) Open() []*Server { return []*Server{l.srv} }

func (l lone) memberOf(group codec.GroupID) (srv *Server, data bool) {
	if group != LoneGroup {
		// A lone node can't rule out that it has data of another group.
		return nil, true
	}
	return l.srv, true
}

func (l lone) Removed(codec.GroupID) bool { return false }

func (l lone) sought(address string) { l.srv.joiner.Sought(address) }

func (l lone) refuse(peer codec.NodeID, cause error) {
	l.srv.reportRefused(replica.RefusedPeer{Peer: peer, Cause: cause})
}

// rejoined returns the event that a group emits once it is a member again, or nil if the group was
// not part of a repair.
func rejoined(done *storage.Repair, group codec.GroupID) *contract.Rejoined {
	if !done.Had(group) {
		return nil
	}
	return &contract.Rejoined{Cause: done.Cause, Dir: done.Dir}
}

// CheckCertificate verifies the certificate of a client by the authorities of the transport.
func (o *Owner) CheckCertificate(s *tls.ConnectionState) error {
	checker, ok := o.Transport.(optional.CertificateChecker)
	if !ok {
		return errors.New("the node has its own Transport, so it trusts no authority")
	}
	return checker.CheckCertificate(s)
}

// TransportAlive returns the transport's error if peers can't reach it until a restart.
func TransportAlive(transport contract.Transport) error {
	switch t := transport.(type) {
	case optional.LivenessReporter:
		return t.Alive()
	case *netio.TCP:
		return t.Alive()
	}
	return nil
}
