// Package storagetest tests logs and state machines that users write for a node. One call in a test
// runs all cases as subtests, against whatever Open returns:
//
//	func TestMyLog(t *testing.T) {
//		storagetest.Log(t, storagetest.LogConfig{New: func(t testing.TB) storagetest.LogPlace {
//			dir := t.TempDir()
//			return storagetest.LogPlace{Open: func() (pipeline.Log, error) { return mylog.Open(dir) }}
//		}})
//	}
//
// example_test.go shows a whole test of a state machine.
//
// A state machine should pass two tests. [StateMachine] calls its methods one by one and checks
// what each must do. [Simulate] runs it in clusters, and finds answers that differ between nodes.
// docs/guide.md shows such a test.
//
// The optional functions of a place enable further cases: Crash enables power cuts, and Fail and
// Repair enable storage errors. So do the optional interfaces of a state machine:
// engine.Snapshotter, engine.OnDisk, engine.BackgroundSyncer and engine.Adopter.
// A case that doesn't apply is skipped, and says why.
//
//	LogConfig.New --> place --Open--> log <--Submit, Frame, ReadFrame-- case
//	                    |              |                                 |
//	              Crash, Fail          +--flushed(seq)--> reports        +--> model: a plain list of entries
//
//	MachineConfig.New --> place --Open--> state machine <--Apply, Snapshot, Restore, Sync-- case
//	                        |                   |                                            |
//	                 Close, Crash         MachineConfig.State  <------- compared ------>  reference: another instance,
//	                                                                                      given one command at a time
//
// Cases compare entries, bases, memberships and votes, not files: a log may store them as it likes.
// Only the frames must come back with the same bytes, because they are sent to peers as they are.
// Calls that a node never makes, such as appends with gaps or purges inside a frame, aren't tested.
//
// # Requirements for a log
//
//   - start: a new log is empty and has its own, permanent incarnation. Groups are independent.
//   - vote: the newest vote is kept, whatever happens to the entries.
//   - append: frames of every kind, size and form come back with the same bytes, in order. A frame
//     is in memory from Submit until its write is reported. The caller may reuse the LogWrite after
//     Submit.
//   - read: every index returns the frame that contains it, from memory or storage, in one call of
//     done. Indexes outside the log are errors.
//   - truncate: all entries above an index are removed, also inside a frame. In one write, the
//     truncation comes before the frame.
//   - purge: all entries up to the end of a frame are replaced by the base with its membership. In
//     one write, the purge comes after the frame. The rest can be read, truncated and continued.
//   - jump: a base replaces all entries, including later ones. The next entry follows the base.
//   - membership: those in the log are returned in order, earlier ones in the base.
//   - commit: a saved commit index comes back. It may lag, except after a clean close if it was
//     submitted with a frame, but is never higher than submitted.
//   - reports: every write is reported, in order, after its Submit, to its own group. Sequence
//     numbers may have gaps.
//   - peers: the newest incarnation of each peer is kept.
//   - close: pending writes become durable, no report follows, and the next Open reports a clean
//     close. A log and a group can be open only once.
//   - crash: reported writes are kept. Of the others, any number may be lost from the end. The next
//     Open reports an unclean close.
//   - poison: after a storage error every group gets the error once, and nothing is acknowledged
//     afterwards, even if the storage works again.
//   - reopen, with LogConfig.Removes: a group can be closed while the log stays open. Its writes
//     are then durable, no report follows, and the group can be opened again. This does not count
//     as a clean close.
//   - remove, with LogConfig.Removes: a removed group starts again without anything but its vote.
//     LogState.Removed holds the vote before the removal, and how often the group was removed.
//   - together: groups write and read, further groups are opened, and peers are stored, all
//     concurrently. A read that races with a truncation or purge returns the old or the new frame.
//     Run these with the race detector as well.
//   - random: random but repeatable operations on two groups, compared with the model.
//
// # Requirements for a state machine
//
//   - apply: the same commands give the same states and answers, regardless of batches. Apply copies
//     what it keeps of its entries and results, and changes no log ID.
//   - snapshot: a snapshot contains the state as captured, whatever is applied or restored before
//     it is written. Capturing changes nothing. A capture may be closed without being written.
//     Errors of the writer are returned. WriteTo flushes, and returns the number of bytes that the
//     writer got. No method waits for an open capture.
//   - restore: it replaces the whole state, reads its source in pieces of any size, and returns its
//     errors. A state machine on disk reads to the end before it stores the state. The result
//     behaves like the original.
//   - disk: Sync returns the last entry given to Apply. After reopening, the state is exactly that
//     of Applied, and includes at least everything synced. A snapshot contains the last entry's log
//     id, and a restored state is as durable as any other.
//   - power: the same after a power cut. A restore that wasn't synced is either complete or has no
//     effect.
//   - background: the function from StartSync returns the last entry before StartSync or a later
//     one, even if no further entry comes. Apply and Snapshot work meanwhile. Run these with the
//     race detector as well.
//   - background power: after a power cut, the state includes the entry that this function
//     returned.
//   - adopt: a state of another log replaces the old one. Its last entry is the one passed to
//     Adopt, not the one that it contains, and the log continues after that. States and answers may
//     contain log ids, such as revisions.
//   - adopt power: after a power cut an Adopt is either complete or has no effect.
//
// # Simulated clusters
//
//	seed --> package simulation: three nodes, virtual time, faults --Apply, Snapshot, Restore--> state machines
//	                                      |
//	                  answers compared, entry by entry --> a node differs --> simpler runs, fewer commands --> rule, history
//
// All nodes apply an entry at almost the same time, and may agree although they use the clock.
// Every tenth run is therefore repeated with a later time.Now, and its answers are compared with
// the first ones.
//
// A state machine on disk is opened again on its storage when its node restarts, after Close or
// after Crash. Sync must return the last entry that was applied, ticked or restored, and a sync in
// the background at least the last one before StartSync. After a restart, Applied must return that
// entry or a later one, and the answers from there on must be those of the other nodes.
//
// The run that failed is repeated without the old version, with snapshots that are written at once,
// with empty storage at each start, without snapshots, and with one entry for each call of Apply.
// The first of these that hides the failure names the broken rule, unless a wrong ID already does.
// A failure that needs both the stored state and ticks is blamed on Tick. If nothing hides it,
// Apply itself is at fault. An Apply that uses the time fails in the same way again, since time is
// virtual; one that uses random numbers fails differently.
//
// The virtual time.Now comes from package testing/synctest. A database with goroutines can't run
// there: its tickers would fire for hours of virtual time, a goroutine that waits for a mutex stops
// the clock, and pooled channels end the process when another run uses them. Such a state machine
// gets the real time.Now, and its runs are not repeated.
//
// # Tests of the tests
//
// broken_log_test.go plants over a hundred bugs in a log, broken_machine_test.go fifty in a state
// machine. The expected case must find each of them, and every case must find at least one.
//
// # Reading order
//
// suite.go, the entry points; group.go, the model; log_append.go, log_begin.go, log_life.go,
// log_remove.go and log_together.go, the cases for logs; machine.go, machine_apply.go,
// machine_disk.go, machine_background.go, machine_adopt.go; simulate.go, the search for a failure
// and its rule; simulate_run.go, one run with its clock and its timeout.
package storagetest
