package eventlog

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
)

// compared lets the simulator compare whole states, since no result shows which events have
// expired.
type compared struct {
	Log
	t testing.TB
}

// Digest implements [engine.Digester].
func (c compared) Digest() uint64 {
	state, err := dump(c.Log)
	if err != nil {
		c.t.Error(err)
	}
	return uint64(crc32.ChecksumIEEE([]byte(state)))
}

// TestSimulated runs clusters whose nodes restart, lose power and load snapshots while events
// expire.
func TestSimulated(t *testing.T) {
	runs := 300
	if testing.Short() {
		runs = 100
	}
	storagetest.Simulate(t, storagetest.Simulation{
		Runs: runs,
		Storage: func(t testing.TB) storagetest.MachinePlace {
			fs := vfs.NewCrashableMem()
			return storagetest.MachinePlace{
				Open:  func() (engine.StateMachine, error) { return compared{open(t, fs), t}, nil },
				Close: func(m engine.StateMachine) error { return m.(compared).Close() },
				Crash: func() { fs = fs.CrashClone(vfs.CrashCloneCfg{}) },
			}
		},
		Command: func(r *rand.Rand) []byte {
			if r.IntN(5) == 0 {
				return Retain(time.Duration(r.IntN(4)) * 500 * time.Millisecond)
			}
			return Append(nil, fmt.Append(nil, r.IntN(100)))
		},
	})
}
