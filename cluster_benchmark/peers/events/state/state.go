package state

import (
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/eventlog"
	"github.com/millrace/millrace/examples/events/pebblestate"
)

// Pebble is the path of the database's module.
const Pebble = "github.com/cockroachdb/pebble/v2"

// The other libraries count entries where this engine counts bytes. These are their equivalents of
// the snapshot policy of millrace-pebble.
const (
	// SnapshotEntries is the number of entries between two snapshots: 32 MiB of 128-byte writes.
	SnapshotEntries = 262_144
	// EntriesKept is the number of entries that stay in the log behind a snapshot.
	EntriesKept = 1_000_000
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// DB stores each write as an event.
//
// Owner: the goroutine that applies; Close runs after it has ended.
type DB struct {
	eventlog.Log
	given  tally
	failed error // the first error of a commit

	// commands is the next batch. It is reused, as are the buffer for its data and the results.
	commands []engine.Entry
	buffer   []byte
	results  []engine.Result
}

// tally sums up a series of events.
type tally struct {
	Events uint64
	Sum    uint32
}

func (t *tally) add(data []byte) { t.Events, t.Sum = t.Events+1, crc32.Update(t.Sum, castagnoli, data) }

// Open opens the database below a node's directory. For a node without one, the error wraps
// [target.ErrUnsupported].
func Open(nodeDir string) (*DB, error) {
	if nodeDir == "" {
		return nil, fmt.Errorf("%w: a state on disk is measured with store %s", target.ErrUnsupported, setting.StoreWAL)
	}
	store, err := pebblestate.Open(filepath.Join(nodeDir, "state"), nil)
	if err != nil {
		return nil, err
	}
	return &DB{Log: eventlog.Log{Store: store}}, nil
}

// Add copies a committed write into the next batch. The suite's clients write bare payloads, so it
// makes a command of each.
func (db *DB) Add(id engine.LogID, at time.Time, data []byte) {
	db.given.add(data)
	start := len(db.buffer)
	db.buffer = eventlog.Append(db.buffer, data)
	db.commands = append(db.commands, engine.Entry{ID: id, Time: at, Data: db.buffer[start:]})
}

// Commit stores the batch together with its last log ID, and returns a result for each write. The
// slice is valid until the next call; the data of the results stays valid.
func (db *DB) Commit() ([]engine.Result, error) {
	db.results = slices.Grow(db.results[:0], len(db.commands))[:len(db.commands)]
	return db.results, db.CommitTo(db.results)
}

// CommitTo is [DB.Commit] for a caller that has room for the results.
func (db *DB) CommitTo(results []engine.Result) error {
	if len(db.commands) == 0 {
		return nil
	}
	err := db.Log.Apply(db.commands, results)
	db.commands, db.buffer = db.commands[:0], db.buffer[:0]
	if db.failed == nil {
		db.failed = err
	}
	return err
}

// Close checks that the database holds exactly the writes that were added, and closes it. It also
// returns the first error of a commit.
func (db *DB) Close() error { return errors.Join(db.failed, db.verify(), db.Log.Close()) }

func (db *DB) verify() error {
	var stored tally
	for {
		events, err := db.Page(stored.Events + 1)
		if err != nil {
			return err
		}
		if len(events) == 0 {
			break
		}
		for _, e := range events {
			stored.add(e.Data)
		}
	}
	if stored != db.given {
		return fmt.Errorf("the database holds %+v, but the node applied %+v", stored, db.given)
	}
	return nil
}
