// Package pebblestate keeps the state of a state machine in a pebble database
// (github.com/cockroachdb/pebble), so that it can be larger than memory and needs no loading at a
// restart.
//
// A state machine embeds a [Store] and adds Apply. It is then an [engine.OnDisk], an
// [engine.Adopter], an [engine.SizeEstimator] and an [engine.StateChecker]:
//
//	type notes struct{ *pebblestate.Store }
//
//	func (n notes) Apply(entries []engine.Entry, results []engine.Result) error {
//		return n.Update(entries[len(entries)-1].ID, func(b *pebblestate.Batch) error {
//			for _, entry := range entries {
//				key, value, _ := bytes.Cut(entry.Data, []byte("="))
//				b.Set(key, value)
//			}
//			return nil
//		})
//	}
//
// With one more method it is an [engine.BackgroundSyncer], and writes no longer wait while the node
// takes a snapshot. If it has a Sync of its own, StartSync must make the same data durable.
//
//	func (n notes) StartSync() (func() (engine.LogID, error), error) { return n.StartFlush() }
//
// An [engine.Ticker] calls [Store.Update] from Tick in the same way, even if it changes nothing.
// Other goroutines read with [Store.Read], and wait for changes with [Store.Changed]. Keep the
// whole state in the store: a copy in memory would be out of date after a Restore. Close the store
// after the node.
//
// To follow changes, store them in the state, since nodes purge the Raft log. The event log in
// examples/events does that, and removes old events in Tick.
//
// # Guarantees
//
//   - An update and its log ID are stored together or not at all. Log IDs only advance.
//   - After a power cut, the state is that of some update, no older than the last Sync or
//     completed StartFlush. The node applies the rest again. Pebble's own write-ahead log is off,
//     since the Raft log does its job.
//   - Restore and Adopt replace the state in one durable step, after they have checked all of it.
//     A power cut or an invalid state never leaves a mixture.
//   - Reads and snapshots see the state of the moment at which they began, whatever is applied or
//     restored meanwhile.
//   - Snapshots are written and loaded one key at a time. A Restore needs disk space for both the
//     old and the new state, until pebble's compactions have removed the old one.
//
// A read of a damaged block makes Read, Update or the snapshot return an error.
//
// If pebble can't write its tables, Update and Sync return the error, which stops the node. If it
// can't write its manifest, or a table for which an Update already waits, the process ends through
// the Fatalf of pebble's logger.
//
// # Memory
//
// Pebble counts its memtables as part of its block cache. By default, a single store has a cache of
// six times MemTableSize, and at least 8 MiB. That is 96 MiB in all, of which memtables usually
// take 32. Memory is allocated as writes, reads and snapshots need it. Without cgo it is on Go's
// heap, where the garbage collector may double it.
//
// The stores of a process share that cache, which is freed when the last one closes. Together they
// keep up to 96 MiB of blocks, or more if one of them would alone. Each store adds its memtables,
// usually two and up to five. On a host with many stores, lower MemTableSize: with 1 MiB, a hundred
// stores usually take about 300 MiB.
//
// A CacheSize or a shared Cache in the options is used as it is. Allow five memtables for each
// store that uses it, and add the room for blocks.
//
// # Reading in Apply
//
// In a database that is larger than its cache, a Get of a random key decompresses a block on each
// level that it searches, and costs several times as much as a Set. If Apply needs the old value,
// raise CacheSize. Bloom filters spare the upper levels:
//
//	options.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
//
// They are off by default, since they must fit into the cache as well: pebble loads a table's
// whole filter to look up one key.
//
// # How it works
//
//	Update ---> batch: keys and log ID ---> memtable --- Sync ---> tables ---> Snapshot, Read
//	                                                                 ^
//	Restore ---> new tables in DIR/incoming --- one ingestion -------+
//
// Each new table also deletes the range of keys that it covers, and together they cover all keys.
// Pebble adds them to the database with a single record in its manifest.
//
// Flushes and compactions pause briefly and often, so that writes get a processor and the Raft log
// gets the disk. They work for at least a quarter of the time, and don't pause at all while Sync,
// Restore or Close waits for them, or when pebble is close to stopping updates.
//
// # Importing data
//
// A [Writer] turns a program's own keys and values into a state. [engine.ImportState] starts a new
// cluster from it, and [engine.Raft.Restore] loads it into a running one. If the keys can't be
// listed in order, put them into a temporary store with Update, using the zero log ID, and write
// its Snapshot instead.
//
// # Format of a state
//
//	"pebblestate 1\n"
//	term, node and index of the log ID       8 bytes each, big-endian
//	for each key, in ascending order:
//	    length of the key + 1                uvarint
//	    length of the value                  uvarint
//	    key, value
//	0                                        1 byte
//	CRC-32C of all bytes before it           4 bytes, big-endian
//
// # Format of the database
//
//	"k" and a key of the program             its value
//	"l"                                      the log ID, as in a state
//
// Pebble's files have the format [pebble.FormatColumnarBlocks], unless the options select another.
//
// Although this package lives among the examples, the promise in docs/compatibility.md covers its
// API and both formats.
//
// # Reading order
//
// store.go has the store, batch.go the access to keys, snapshot.go snapshots and restores,
// format.go their bytes, memtables.go the limit of memory, cache.go the shared block cache,
// pace.go the pauses of pebble's background work, and private.go the modes of its files.
package pebblestate
