package pipeline

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// The two ends of the pipeline: the state machine, with what it takes and gives, and the log. These
// are the only names of this package that programs may use. Package contract documents them.
type (
	StateMachine     = contract.StateMachine
	Entry            = codec.Entry
	Result           = contract.Result
	Snapshotter      = contract.Snapshotter
	SnapshotSource   = contract.SnapshotSource
	OnDisk           = contract.OnDisk
	BackgroundSyncer = contract.BackgroundSyncer
	Adopter          = contract.Adopter
	Digester         = contract.Digester
	Ticker           = contract.Ticker
	Log              = contract.Log
	GroupLog         = contract.GroupLog
)
