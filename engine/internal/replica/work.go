package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/pipeline"
)

// Work is the output of a round: the caller's tasks, in this order.
type Work struct {
	Notices []event.Notice
	Closing *Closing     // nil for no change
	Peers   []codec.Node // peers the transport should connect to from now on; nil for no change
	Answers []Answer
	Reads   []ReadAnswer
	// Deadline is the latest time for the next round.
	Deadline consensus.Instant
	// Idle describes the events that need not wake the loop before Deadline. They must still be
	// delivered in the next round's inbox.
	Idle consensus.Idle
}

// Closing says what a member that is being closed waits for.
type Closing struct {
	// Successor is to take over the leadership. It is 0 while accepted proposals are awaited.
	Successor codec.NodeID
}

// Reset empties the work for the next round.
func (w *Work) Reset() {
	empty(&w.Notices)
	empty(&w.Answers)
	empty(&w.Reads)
	w.Closing, w.Peers = nil, nil
	w.Deadline, w.Idle = 0, consensus.Idle{}
}

// notice passes a log line or an event to the caller.
func (r *common) notice(n event.Notice) {
	r.work.Notices = append(r.work.Notices, n)
}

// connectTo replaces the peers to which the transport connects.
func (r *common) connectTo(peers []codec.Node) {
	// The copy is never nil, which would mean that nothing changes.
	r.work.Peers = append([]codec.Node{}, peers...)
}

func (r *common) answer(to Caller, result contract.Result, err error) {
	r.work.Answers = append(r.work.Answers, Answer{To: to, Result: result, Err: err})
}

func (r *Replica) answerDone(to Caller, id codec.LogID) {
	r.answer(to, contract.Result{LogID: id}, nil)
}

// answerApplied answers once the state machine has applied everything that it was given so far.
func (r *Replica) answerApplied(to Caller, id codec.LogID) {
	answer := Answer{To: to, Result: contract.Result{LogID: id}, Applied: true}
	r.work.Answers = append(r.work.Answers, answer)
}

func (r *common) answerFailed(to Caller, err error) { r.answer(to, contract.Result{}, err) }

func (r *common) answerRead(a ReadAnswer) { r.work.Reads = append(r.work.Reads, a) }

// Answer is a result for a caller.
type Answer struct {
	To     Caller
	Result contract.Result
	Err    error
	// Applied delays the answer until the state machine has applied everything it was given so far.
	Applied bool
}

// Give answers the caller, at once or after the applier has caught up.
func (a *Answer) Give(applier *pipeline.Applier) {
	if !a.Applied {
		a.To.Answer(a.Result, a.Err)
		return
	}
	// The callback runs after the next round may have reused a, so it needs copies.
	to, result := a.To, a.Result
	applier.Await(func(err error) {
		if err != nil {
			to.Answer(contract.Result{}, &contract.UnknownError{LogID: result.LogID, Cause: err})
			return
		}
		to.Answer(result, nil)
	})
}

// ReadAnswer reports the progress of a read: first that it is confirmed, then that its index is
// applied here.
type ReadAnswer struct {
	Caller any
	Step   ReadStep
	Index  codec.Index       // [ReadConfirmed]: must be applied before the state machine is read
	At     consensus.Instant // [ReadConfirmed]: when the ReadIndex request was made
	Lease  bool              // [ReadConfirmed]: confirmed by the leader's lease
	Err    error             // [ReadFailed]: the reason
}

// ReadStep is the progress of a read.
type ReadStep uint8

const (
	ReadConfirmed ReadStep = iota
	ReadApplying           // the state machine was given its index, but may not have applied it
	ReadApplied
	ReadFailed
)
