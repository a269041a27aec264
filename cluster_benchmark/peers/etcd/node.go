package main

import (
	"errors"
	"runtime"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// tick is etcd's heartbeat interval. The election timeout is ten ticks.
const tick = 100 * time.Millisecond

// backlogMax limits the bytes of proposed but unanswered writes. Above it, new writes wait in the
// intake.
const backlogMax = 64 << 20

// Errors of writes.
var (
	// errOverwritten means that another leader's entries replaced the write in the log.
	errOverwritten = errors.New("another leader's entries took their place")
	// errNotLeading is returned for requests that reach a node that does not lead. Nothing was
	// proposed, so the caller can retry.
	errNotLeading = target.ErrNoLeader
)

// node is a raft node and its driver goroutine. Its Propose methods are those of the intake.
type node struct {
	*pipeline.Intake
	*peers.Machine
	queue     // from the other nodes; its tokens also announce work in the intake, reads and closing
	id        uint64
	closing   atomic.Bool
	done      chan struct{} // closed when the driver exits
	failure   error         // since then; nil if it was closed
	leading   atomic.Bool
	applied   atomic.Uint64
	successor atomic.Uint64 // the node that is to get the leadership, 0 for none
	network   *network      // nil with net inproc
	reads     reads
	appender  *appender // nil without a WAL
	applier   *applier  // nil unless the state machine is slow

	// replicated is the highest index that no peer needs from this node any more. The driver sets
	// it at each tick, which is often enough for compaction, and the owner of the log reads it.
	replicated atomic.Uint64

	// Owner: the driver.
	raw     *raft.RawNode
	log     *storage
	links   []*queue          // to each node
	waiting []proposed        // in the order of the log
	results []contract.Result // of the first of them
	backlog int               // total bytes of waiting
	inputs  []message
	batches []*pipeline.Batch
	decoded []codec.Entry
	props   []entry
	// forwarded replaces waiting if clients write at every node, and is nil otherwise.
	forwarded *forwarded
}

// proposed is a batch of writes passed to raft.
type proposed struct {
	batch   *pipeline.Batch
	term    uint64
	entries int
	bytes   int
}

func newNode(cfg peers.NodeConfig, log *storage, reading raft.ReadOnlyOption) (*node, error) {
	id, machine := uint64(cfg.ID), cfg.Machine
	n := &node{queue: newQueue(), id: id, log: log, Machine: machine, done: make(chan struct{})}
	if machine.Throttled() {
		n.applier = newApplier()
	}
	if cfg.Forward {
		n.forwarded = &forwarded{waiting: map[requestID]request{}}
	}
	n.reads.open.Store(newRound())
	n.reads.most = questionsInMemory
	if log.wal != nil {
		n.reads.most = questionsDurable
		n.appender = newAppender()
	}
	var err error
	if n.Intake, err = pipeline.NewIntake(pipeline.IntakeConfig{Ready: n.ready}); err != nil {
		return nil, err
	}
	n.raw, err = raft.NewRawNode(&raft.Config{
		ID: id, Storage: log.memory, Applied: firstIndex,
		ElectionTick: 10, HeartbeatTick: 1, PreVote: true, CheckQuorum: true, ReadOnlyOption: reading,
		MaxSizePerMsg: 1 << 20, MaxCommittedSizePerReady: 64 << 20, MaxInflightMsgs: 512,
		DisableProposalForwarding: !cfg.Forward, Logger: quiet, AsyncStorageWrites: n.appender != nil,
	})
	n.applied.Store(firstIndex)
	return n, err
}

// Leads implements [peers.Node].
func (n *node) Leads() bool { return n.leading.Load() }

// Running implements [peers.Node].
func (n *node) Running() bool {
	select {
	case <-n.done:
		return false
	default:
		return true
	}
}

// run drives the node until it is closed or fails. It yields first so that clients and nodes about
// to send can do so: one Ready then carries hundreds of entries instead of a handful.
func (n *node) run(campaign bool) {
	defer close(n.done)
	if n.applier != nil {
		defer n.applier.start(n)()
	}
	var failed <-chan struct{}
	if n.appender != nil {
		failed = n.appender.failed
		defer n.appender.start(n)()
	}
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	err := error(nil)
	if campaign {
		err = n.raw.Campaign()
	}
	for err == nil {
		select {
		case <-n.ready:
		case <-ticker.C:
			n.raw.Tick()
			n.publishReplicated()
			if n.forwarded != nil {
				n.forwarded.lose(forwardTimeout, errLost)
			}
		case <-failed:
			err = n.appender.failure
			continue
		}
		runtime.Gosched()
		if n.closing.Load() {
			n.end(contract.ErrStopped)
			return
		}
		err = n.turn()
	}
	n.failure = err
	n.end(err)
}

// turn passes all pending input to raft and handles the resulting Readies.
func (n *node) turn() error {
	n.inputs = n.drain(n.inputs)
	for i := range n.inputs {
		// An error means that the message arrived too late to matter, which is normal on a network.
		_ = n.raw.Step(n.inputs[i])
	}
	if n.applier != nil {
		if err := n.finish(n.applier.take()); err != nil {
			return err
		}
		n.answerReads()
	}
	if to := n.successor.Swap(0); to != 0 {
		n.raw.TransferLeader(to)
	}
	n.propose()
	n.ask()
	for n.raw.HasReady() {
		if err := n.handle(); err != nil {
			return err
		}
	}
	return nil
}

// propose passes all writes in the intake to raft as one message.
func (n *node) propose() {
	if n.backlog > backlogMax {
		return // answers free space, and propose runs again after each
	}
	if n.batches = n.Take(n.batches[:0]); len(n.batches) == 0 {
		return
	}
	if n.forwarded != nil {
		n.forward()
		return
	}
	before, status := len(n.waiting), n.raw.BasicStatus()
	err := errNotLeading
	if status.RaftState == raft.StateLeader {
		for _, b := range n.batches {
			w := n.encode(b, termIn(status))
			n.waiting = append(n.waiting, w)
			n.backlog += w.bytes
		}
		err = n.raw.Step(proposal(n.id, n.props))
		clear(n.props)
		n.props = n.props[:0]
	}
	if err != nil { // raft appended nothing
		for _, w := range n.waiting[before:] {
			n.backlog -= w.bytes
		}
		n.waiting = n.waiting[:before]
		for _, b := range n.batches {
			b.Fail(err)
		}
	}
}

// encode appends a batch's writes to the next proposal.
func (n *node) encode(b *pipeline.Batch, term uint64) proposed {
	w := proposed{batch: b, term: term, entries: b.Entries(), bytes: b.Bytes() + b.Entries()*pipeline.EntryOverhead}
	frame, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
	if err == nil {
		n.decoded, err = frame.AppendEntries(n.decoded[:0])
	}
	if err != nil {
		panic("BUG: the intake's limits keep a batch within a frame: " + err.Error())
	}
	for i := range n.decoded {
		data := n.decoded[i].Data
		if data == nil {
			data = []byte{} // nil data marks raft's own blank entries
		}
		n.props = append(n.props, entryAt(0, 0, data))
	}
	clear(n.decoded)
	return w
}

func (n *node) handle() error {
	ready := n.raw.Ready()
	if ready.SoftState != nil {
		n.leading.Store(ready.SoftState.RaftState == raft.StateLeader)
	}
	n.confirm(ready.ReadStates)
	n.answerReads()
	if !raft.IsEmptySnap(ready.Snapshot) {
		panic("BUG: no node lacks what another one has compacted")
	}
	if n.appender != nil {
		return n.route(ready.Messages)
	}
	// A leader may send appends before it has saved them. Other messages promise saved state, so
	// they wait for it.
	n.send(ready.Messages, true)
	if err := n.log.save(ready.HardState, ready.Entries); err != nil {
		return err
	}
	n.send(ready.Messages, false)
	if err := n.apply(ready.CommittedEntries); err != nil {
		return err
	}
	n.answerReads()
	n.raw.Advance(ready)
	return nil
}

// route passes on the messages of a Ready with asynchronous storage writes. The library has
// attached those that must wait for a sync to the appends.
func (n *node) route(messages []message) error {
	for _, m := range messages {
		switch to := receiver(m); to {
		case raft.LocalAppendThread:
			n.appender.put(m)
		case raft.LocalApplyThread:
			if err := n.apply(m.Entries); err != nil {
				return err
			}
			for _, response := range m.Responses {
				_ = n.raw.Step(response) // it is never too late
			}
		default:
			n.links[to-1].put(m)
		}
	}
	n.answerReads()
	return nil
}

// send sends those messages that may leave before the node's own sync, or the others.
func (n *node) send(messages []message, early bool) {
	for _, m := range messages {
		if kind := kindOf(m); early == (kind == raftpb.MsgApp || kind == raftpb.MsgHeartbeat) {
			n.links[receiver(m)-1].put(m)
		}
	}
}

// apply applies committed entries to the state machine and answers their writes, or leaves them to
// the applier.
func (n *node) apply(entries []entry) error {
	if n.applier != nil {
		n.applier.add(entries)
		return nil
	}
	n.execute(entries)
	return n.finish(entries)
}

// execute passes entries to the state machine.
func (n *node) execute(entries []entry) {
	for _, e := range entries {
		if e.Data != nil {
			n.Add(termOf(e), indexOf(e), e.Data)
		}
	}
	n.Flush()
}

// finish answers the writes of applied entries and compacts the log.
func (n *node) finish(entries []entry) error {
	if len(entries) == 0 {
		return nil
	}
	for _, e := range entries {
		switch {
		case e.Data == nil:
		case n.forwarded != nil:
			n.forwarded.answer(termOf(e), indexOf(e), e.Data)
		default:
			n.answer(termOf(e), indexOf(e))
		}
	}
	last := indexOf(entries[len(entries)-1])
	n.applied.Store(last)
	if n.appender != nil { // which owns the log
		return nil
	}
	return n.log.compact(last)
}

// answer answers the write that an entry completes. The entries of a term in which this node leads
// are its writes, in their order.
func (n *node) answer(term, index uint64) {
	for len(n.waiting) > 0 && n.waiting[0].term <= term {
		w := n.waiting[0]
		if w.term == term {
			if n.results = append(n.results, contract.Result{LogID: peers.LogID(term, index)}); len(n.results) < w.entries {
				return
			}
			w.batch.Answer(n.results)
		} else {
			w.batch.Lose(codec.LogID{}, errOverwritten)
		}
		n.results = n.results[:0]
		n.backlog -= w.bytes
		n.waiting[0] = proposed{}
		if n.waiting = n.waiting[1:]; w.term == term {
			return
		}
	}
}

// end fails all pending writes and reads.
func (n *node) end(err error) {
	n.leading.Store(false)
	n.Intake.Close(err)
	for _, b := range n.Take(nil) {
		b.Fail(err)
	}
	for _, w := range n.waiting {
		w.batch.Lose(codec.LogID{}, err)
	}
	if n.forwarded != nil {
		n.forwarded.loseCurrent(err)
		n.forwarded.lose(0, err)
	}
	n.endReads(err)
}

// close stops the driver and returns the error that made it fail, if any.
func (n *node) close() error {
	n.Intake.Close(contract.ErrStopped)
	n.closing.Store(true)
	n.poke()
	<-n.done
	return n.failure
}
