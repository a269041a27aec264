// Package site models the places where clusters run, for tests in virtual time (testing/synctest).
// Its nodes are real and are used through the public API, with their own log and transport. Only
// the hardware is modeled:
//
//	         Machine 1                            Machine 2
//	Disk <-- node or host <-- Link <====> Link --> node or host --> Disk
//	            |                                     |
//	           Cost of Apply                         Cost of Apply
//
// A [Spec] describes the hardware, and can change during a run, for one machine or for all.
//
//	s := site.New(t, site.Spec{RoundTrip: time.Millisecond, SyncTime: 50 * time.Microsecond})
//	nodes := s.Start(3)
//	writes := site.Arrive(2000, time.Second, site.Submit(nodes[0], proposal)).Wait()
//	t.Log(len(writes.Failed()), writes.Quantile(0.99))
//
// # Limits
//
// Processors take no time, so the model shows what a node waits for, and hides what its work costs.
// Confirm a gain in real time. Links lose no packets and have no slow start. Goroutines that are
// ready at the same instant run in any order, so two runs are close but not identical.
//
// The log makes buffered writes and plain syncs. Direct writes, io_uring, the tidwall backend and
// event loops need real files or sockets, so they don't run here.
//
// Virtual time stands still while a goroutine waits for a mutex. A test therefore hangs if code
// holds a contended mutex across a sync, or if it uses a real socket.
//
// Package scenes builds this package with the last release, so it uses only that version's API.
//
// # Reading order
//
// site.go has the site, and machine.go starts and stops nodes. link.go and conn.go are the network,
// disk.go is the disk, and bandwidth.go what both share. cost.go has the state machine's time, and
// load.go the clients. usage.go counts the work of disks and links.
package site
