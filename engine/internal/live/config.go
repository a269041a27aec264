package live

import (
	"log/slog"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/pipeline"
)

// Config describes a member. Its defaults are filled in.
type Config struct {
	replica.Config
	Machine   contract.StateMachine // nil on a witness
	Snapshots snapshots.Config
	// PolicyGiven is set if the program has chosen when to take snapshots.
	PolicyGiven bool
	// Queue has the limits and the sampling of the proposal queue.
	Queue                     pipeline.IntakeConfig
	ReceiveBytesMax, CallsMax int
	CloseTimeout              time.Duration
	Join                      Join
	// Idle is set for a member that applies nothing, since it is open only to be removed.
	Idle bool

	Logs Loggers
	// AskObservers sets Hooks. It is called once, when the storage and the transport are open.
	AskObservers func() Hooks
	Hooks
	// ResultDropped gets each result that the session table drops.
	ResultDropped func(contract.SessionID, uint64, []byte)
}

// Hooks are the program's functions that observe a member. Each may be nil.
type Hooks struct {
	Stages              func(contract.StageTime)
	SyncTime, ApplyTime func(time.Duration)
	Trace               Tracer
}

// Join says how a member finds its cluster. Without Entries it doesn't.
type Join struct {
	Entries  []string
	Expect   int
	Learner  bool
	Founders []codec.Node
}

// Loggers has a logger for each component.
type Loggers struct{ Consensus, Log, Snapshots, StateMachine, API *slog.Logger }

// OwnerConfig describes what the members of a process share. Its defaults are filled in.
type OwnerConfig struct {
	Storage storage.Config
	// Transport is the program's own, or nil for the one that Network describes.
	Transport contract.Transport
	Network   Network
	Join      []string
	// GeneratedID is set if the program has not chosen the node's ID.
	GeneratedID        bool
	ElectionTimeoutMax time.Duration
	Clock              func() time.Duration
	Logs               Loggers
}

// LoneGroup is the only group of a node that is no host.
const LoneGroup codec.GroupID = 1
