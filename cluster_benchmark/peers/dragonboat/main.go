package main

import (
	"context"
	"io"
	"log"

	"github.com/lni/dragonboat/v4/logger"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

func main() {
	quieten()
	peers.Main(with(tanLog), with(pebbleLog), withDatabase())
}

// with returns the library with the given log engine.
func with(l logEngine) peers.Library {
	libraries := []string{"github.com/lni/dragonboat/v4"}
	if l == pebbleLog {
		libraries = append(libraries, "github.com/cockroachdb/pebble")
	}
	t := measure.Target{
		Name:    "dragonboat-" + string(l),
		Library: measure.Library(libraries...),
		Configuration: "log in " + string(l) + ", in memory on the library's MemFS; NoOP session, concurrent state machine, a worker per stage, " +
			"own TCP transport or its channels, ticks of 10 ms, ErrSystemBusy waited out; with a deadline, that is the timeout and ErrSystemBusy a refusal; " +
			"with writes at any node and up to 16 groups, send and receive queues of 8192 messages; " +
			"above 16 groups, ticks of 100 ms unless there is a deadline, and no preallocated files in tan",
		WALBackend: string(l),
		Open: func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
			return open(ctx, setUp{log: l}, s, site)
		},
	}
	return peers.Library{Target: t, OpenNode: setUp{log: l}.openAlone}
}

// withDatabase returns the library with its log in tan and its state in pebble.
func withDatabase() peers.Library {
	u := setUp{log: tanLog, database: true}
	t := measure.Target{
		Name:    setting.DragonboatPebbleState,
		Library: measure.Library("github.com/lni/dragonboat/v4", state.Pebble),
		Configuration: "as dragonboat-tan, with the database of millrace-pebble as an on-disk state machine; " +
			"a snapshot every 262144 entries, which holds only metadata and flushes pebble in Sync",
		WALBackend: string(u.log),
		Open: func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
			return open(ctx, u, s, site)
		},
	}
	return peers.Library{Target: t, OpenNode: u.openAlone}
}

// quieten silences the library and pebble. Call it once, before using the library.
func quieten() {
	log.SetOutput(io.Discard) // used by pebble
	logger.SetLoggerFactory(func(string) logger.ILogger { return silent{} })
}

// silent is a logger that discards messages but still panics when the library asks for it.
type silent struct{}

func (silent) SetLevel(logger.LogLevel)          {}
func (silent) Debugf(string, ...any)             {}
func (silent) Infof(string, ...any)              {}
func (silent) Warningf(string, ...any)           {}
func (silent) Errorf(string, ...any)             {}
func (silent) Panicf(format string, args ...any) { log.Panicf(format, args...) }
