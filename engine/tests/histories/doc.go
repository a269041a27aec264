// Package histories is not for programs: it records concurrent calls on real nodes under faults,
// and checks them against linearizability and the promises in the documentation of package engine.
//
//	clients --> calls on any node --> history <-- entries that any state machine applies
//	faults  --> links, disks, nodes      |
//	                                     v
//	                           porcupine, and the promises
//
// The nodes run on package site, in virtual time. A seed selects the hardware, the settings, the
// calls and the order of the faults. Even seeds use lone nodes, and odd ones hosts with groups.
// Go's scheduler is not seeded, so repeat a seed to see its failure again:
//
//	go test ./engine/tests/histories -histories.seeds 500
//	go test ./engine/tests/histories -histories.first 17 -histories.seeds 1 -count 20 -v
//
// A seed of TestHistories has two parts. First a few clients call all nodes, and meet each fault
// once. Then crowds of 24 to 1,200 clients call one node, so that forwarded calls share batches and
// read rounds pile up. They also meet faults that outlast their deadlines, or come in series.
//
// A test fails if one of its events never happens. When the engine gets a limit at which it takes
// another path, let a crowd cross it, and add the event to allEvents. With -v, a test prints how
// often each event happened.
//
// The default form runs only a sample of the seeds of some tests. It adds further seeds while an
// event is missing, so a change to the workload can make a sample slow. With -v, a test prints the
// events for which it goes on; choose a sample that reaches them.
//
// Whenever the clients have finished, and again after Close, an audit checks that all nodes and
// hosts have given back what they borrowed. When the engine gets a counter, a queue or a permit,
// add it to the tables in borrowed_test.go. The audit does not run under the race detector.
//
// TestAdvice tests the godoc of the errors. Its clients make payments, and do what it says.
// An audit then checks that no payment was made twice, and that each client was told the truth.
// TestWrongAdviceIsCaught plants advice that is known to be unsafe, and the audit must object. When
// the advice changes, TestAdviceIsThatOfTheGodoc fails until rows_test.go follows it.
//
// One fault holds a single stream while the leadership leaves a node and returns, so that old
// messages reach a later leadership. After the faults, each session that has ended gets a late
// command, which must find it gone. TestHeldWrites aims that fault at a crowd that opens,
// resumes and closes sessions.
//
// TestChangingMembers adds a node, and removes, demotes and swaps voters during the faults. Most of
// its seeds have a witness, or state on disk, or both. In the other tests the membership never
// changes, and the state machine is in memory.
//
// TestWithoutAdmission repeats TestHistories with Config.NoAdaptiveAdmission, on one node and on
// all.
//
// Some bugs in engine/internal/simulation/testdata/planted name a test here, which must find them:
//
//	go test ./engine/internal/simulation -run PlantedFailTheirTests -planted open_session_reuses_id
//
// # Reading order
//
// histories_test.go runs the seeds. cluster_test.go has the nodes, state_test.go their state
// machine, and faults_test.go and held_test.go the faults. client_test.go makes the calls of
// writes_test.go, sessions_test.go, ended_test.go, effects_test.go, pool_test.go and reads_test.go,
// and crowds_test.go makes many at once. history_test.go records them, messages_test.go sees how
// they are forwarded, and check_test.go has the checks at the end of a run. borrowed_test.go has
// the audit, which reads the nodes through walk_test.go. calls_test.go adds Config.CallsMax,
// members_test.go membership changes and witnesses, and disk_test.go state on disk. close_test.go
// and late_test.go have a fixed scenario for each of some earlier bugs.
//
// advice_test.go runs and audits the payments. book_test.go has their state machine, and
// payments_test.go the ways to send them. rows_test.go has the advice, and planted_test.go the
// wrong advice.
package histories
