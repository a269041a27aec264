package node

import (
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/pipeline"
)

// Life has the parts of a member from [Life.Start] to [Life.Close]. Each field is set by the step
// that opens it, so a [Driver] can use the parts of earlier steps.
//
// Owner: the goroutine that starts the member, then its rounds, then the one that closes it.
type Life struct {
	Files     *storage.Group
	GroupLog  contract.GroupLog
	Snapshots *snapshots.Group
	Metadata  *identity.Metadata
	Member    *replica.Replica
	Applier   *pipeline.Applier

	driver    Driver
	transport contract.Transport
	intake    *pipeline.Intake
}

// Config describes one life of a member.
type Config struct {
	Replica   replica.Config
	Snapshots snapshots.Config      // the storage adds where the files are
	Machine   contract.StateMachine // nil for a witness
	ApplyTime func(time.Duration)   // may be nil
	// ResultDropped may be nil; see [pipeline.ApplierEvents].
	ResultDropped func(id contract.SessionID, serial uint64, data []byte)

	Storage   *storage.Storage
	Registry  *identity.Registry
	Transport contract.Transport // is started by the driver, and closed with the member
	Intake    *pipeline.Intake
	Env       snapshots.Env

	// ManualApplier, if not nil, starts no goroutine for the state machine; the driver pumps the
	// applier. It returns the time that the state machine has spent so far.
	ManualApplier func() time.Duration
	// Idle is for a member that only asks whether it was removed. It applies nothing, so it needs
	// no state, and can't free space.
	Idle bool
}

// Driver gives a member its time, its inbox and its network: package engine with goroutines, and
// the simulator with events.
type Driver interface {
	// Now returns the time by the member's clock.
	Now() consensus.Instant
	// Post changes the inbox of the next round. It returns false once the member has ended.
	Post(change func(*replica.Inbox)) bool
	// Flushed is the callback of the group's log; see [contract.Log].
	Flushed(seq uint64, err error)
	// ApplierFailed is called when the state machine has failed, before callers get that error.
	ApplierFailed(error)
	// Parts returns what the member works with, made of the parts that are open so far.
	Parts() replica.Parts

	// Starting is told of each step of the start before it is taken. An error ends the start.
	Starting(StartStep, *Found) error
	// Connect starts the transport.
	Connect() error

	// Closing is told of each step of the close before it is taken.
	Closing(CloseStep)
	// AnswerAll carries out the member's last work, and ends the calls that wait elsewhere.
	AnswerAll(cause error)
	// CloseInbox rejects all further input.
	CloseInbox()
	// AwaitJobs returns once the jobs of [snapshots.Env] have ended.
	AwaitJobs()
}
