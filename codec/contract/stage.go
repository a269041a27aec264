package contract

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
)

// Stage is a part of a write's latency; see Config.Stages.
type Stage uint8

// String returns the name used in results and metrics: "intake", "wal_write" and so on.
func (s Stage) String() string {
	if s == 0 || s >= StageEnd {
		return fmt.Sprintf("stage %d", uint8(s))
	}
	return stageNames[s]
}

// The stages of a write. Package engine documents them.
const (
	StageIntake Stage = iota + 1
	StageWALWrite
	StageWALSync
	StageNetwork
	StageQuorum
	StageApply
	StageAnswer
	StageEnd
)

var stageNames = [StageEnd]string{
	StageIntake: "intake", StageWALWrite: "wal_write", StageWALSync: "wal_sync", StageNetwork: "network",
	StageQuorum: "quorum", StageApply: "apply", StageAnswer: "answer",
}

// StageTime is the time that one write spent in one stage.
type StageTime struct {
	Stage    Stage
	Duration time.Duration
	Peer     codec.NodeID // the peer, for [StageNetwork]; else 0
	End      time.Time    // when the stage ended
}

// TraceParent identifies a span as W3C Trace Context does: 16 bytes for the ID of the trace, 8 for
// that of the span, and one for the flags.
type TraceParent [25]byte
