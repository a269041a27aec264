package search

import (
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

const (
	electionTimeout   = 100 * time.Millisecond
	heartbeatInterval = electionTimeout / 10
	// startedAt is the time on a node's clock at each start.
	startedAt = consensus.Instant(time.Second)
	// roundsMax bounds the rounds that a member may ask for without any input.
	roundsMax = 50
	// searchedGroup is the group of all nodes.
	searchedGroup codec.GroupID = 1
)

// node is one life of a real member, with the least that it needs around it.
//
// Owner: the [memo] that has made it.
type node struct {
	// Transport is nil. A member calls only [node.Send].
	contract.Transport

	id       codec.NodeID
	cluster  *cluster
	member   *replica.Replica
	metadata *identity.Metadata
	applier  *pipeline.Applier
	now      consensus.Instant
	inbox    replica.Inbox
	work     replica.Work

	storage   storage
	snapshots snapshots
	observer  observer
	// stalled is set while writes stay pending until an input completes them.
	stalled bool

	// sent are the packets since the last input.
	sent []packet
	// fault is the first rule that the node has broken, "" for none.
	fault string
}

// stateless is a state machine without a state. The checks look at the committed entries instead.
type stateless struct {
	// Snapshotter is nil, since [snapshots] asks for no state.
	contract.Snapshotter
}

func (stateless) Apply([]codec.Entry, []contract.Result) error { return nil }
func (stateless) Restore(io.Reader) error                      { return nil }

func incarnationOf(id codec.NodeID) codec.Incarnation { return codec.Incarnation{byte(id), 0xd1, 0x5c} }

func newNode(id codec.NodeID, c *cluster, l *logs) *node {
	n := &node{id: id, cluster: c, now: startedAt}
	n.storage = storage{logs: l, incarnation: incarnationOf(id), fail: n.fail}
	n.snapshots.n = n
	n.observer.n = n
	return n
}

func (n *node) violate(format string, args ...any) {
	if n.fault == "" {
		n.fault = fmt.Sprintf("node %d ", n.id) + fmt.Sprintf(format, args...)
	}
}

// fail does nothing if err is nil.
func (n *node) fail(err error) {
	if err != nil {
		n.violate("stops: %v", err)
	}
}

func (n *node) config(life, clock uint8) replica.Config {
	witness := n.id == n.cluster.witness
	return replica.Config{
		Config: consensus.Config{
			Node: n.id, Group: searchedGroup, Witness: witness, Life: mix(uint64(life)<<8 | uint64(n.id)),
			ElectionTimeoutMin: electionTimeout, ElectionTimeoutMax: 2 * electionTimeout,
			HeartbeatInterval: heartbeatInterval, WindowBytesMax: 1 << 20, WindowFramesMax: 100,
			StartMillis: int64(clock), TermStep: 1,
			RestoreLeader: true, LeaseReads: n.cluster.leases, ClockDriftMax: consensus.ClockDriftDefault,
			// The search decides who campaigns, so the random timeouts play no part.
			Switches: consensus.Switches{NoElections: true, NoPreVote: n.cluster.noPreVote},
		},
		ClusterID:         "search",
		UnappliedBytesMax: 1 << 20, ForwardBytesMax: 1 << 20, ProposalBytesMax: 1 << 20, FrameBytesMax: 1 << 16,
	}
}

// start opens the member on a disk, and connects it to all other nodes.
func (n *node) start(d *disk, life, wallClock uint8) error {
	state := n.storage.open(d)
	clock := func() time.Time { return time.Unix(0, int64(n.now)) }
	intake, err := pipeline.NewIntake(pipeline.IntakeConfig{Now: clock})
	if err != nil {
		return err
	}
	n.metadata = identity.NewMetadata(n.id, &n.storage, func(peer codec.NodeID) {
		n.inbox.Trusted = append(n.inbox.Trusted, peer)
	})
	if n.cluster.hosts {
		n.metadata.Registry().SetGroups(nil)
	}
	n.member, err = replica.New(n.config(life, wallClock), state, n.now, replica.Parts{
		Log: &n.storage, Transport: n, Intake: intake, Peers: n.metadata, Snapshots: &n.snapshots,
		Observer: &n.observer,
		Post: func(change func(*replica.Inbox)) bool {
			change(&n.inbox)
			return true
		},
	})
	if err != nil {
		return err
	}
	n.applier, err = pipeline.NewApplier(stateless{}, pipeline.ApplierStart{Base: state.Snapshot, Manual: true},
		pipeline.ApplierEvents{Room: func() {}, Failed: n.fail})
	if err != nil {
		return err
	}
	n.member.Start(n.applier, state.Snapshot.ID.Index)
	n.observer.begin()
	for peer := codec.NodeID(1); int(peer) <= n.cluster.size(); peer++ {
		if peer == n.id {
			continue
		}
		if err := n.metadata.Registry().Verify(peer, incarnationOf(peer)); err != nil {
			return err
		}
	}
	n.run()
	// A member tells a leader that it has heard from one that it has stored by the time.
	n.now = n.now.Add(time.Microsecond)
	return nil
}

// run gives the member rounds until it has nothing left to do at this time.
func (n *node) run() {
	for range roundsMax {
		n.round()
		if n.fault != "" {
			return
		}
		flushes := !n.stalled && len(n.storage.pending) > 0
		if flushes {
			n.storage.flush(len(n.storage.pending))
		}
		// A leader waits a nanosecond to tell the messages after a read from those before it.
		if _, out := n.member.Newest(); out.Deadline == n.now+1 {
			n.now++
			n.inbox.Requests = append(n.inbox.Requests, replica.Command{Caller: n, Input: consensus.Input{Kind: consensus.InputTick}})
		}
		m := &n.inbox
		hasInput := len(m.Trusted)+len(m.Packets)+len(m.Cold)+len(m.Requests) > 0 || m.Apply != nil
		if !flushes && !hasInput && n.work.Deadline > n.now && len(n.snapshots.wanted) == 0 {
			return
		}
	}
	n.violate("asks for rounds without end")
}

func (n *node) round() {
	inbox := n.inbox
	n.inbox = replica.Inbox{}
	n.work.Reset()
	n.member.Round(n.now, &inbox, &n.work)
	n.fail(n.member.Failure())
	n.observer.endRound()
	n.member.Send()
	for n.applier.Pump() {
	}
}

// command runs a step of the core, and the rounds that follow from it.
func (n *node) command(in consensus.Input) {
	n.inbox.Requests = append(n.inbox.Requests, replica.Command{Caller: n, Input: in})
	n.run()
}

// pass advances the clock.
func (n *node) pass(d time.Duration) {
	n.now = n.now.Add(d)
	n.command(consensus.Input{Kind: consensus.InputTick})
}

// Answer implements [replica.Caller]. Any request may be refused.
func (n *node) Answer(contract.Result, error) {}

// Send implements [contract.Transport].
func (n *node) Send(lane codec.Lane, packets []codec.Packet) {
	for i := range packets {
		n.checkClaim(&packets[i].Message)
		n.sent = append(n.sent, packet{Packet: packets[i], lane: lane, senderCommit: n.member.Commit()})
	}
}

// Connected says that no voter has accepted a connection. A node that starts then waits least for the
// answers, which leaves the most runs to try.
func (n *node) Connected(_ codec.NodeID, lane codec.Lane) bool { return lane != codec.LaneControl }
