// Package search tries every order of steps in a small cluster, within stated bounds, and prints a
// shortest run that breaks a rule. The simulator draws long runs at random, and rarely reaches a
// fault that needs seven particular steps in a row. The search reaches all of those, but no long
// ones.
//
// It runs the real members: packages replica, consensus, peers, identity and pipeline. It replaces
// the disk, the network, the clocks and the files of snapshots.
//
//	Scenario: cluster, start, bounds
//	    |
//	searcher --- step ---> run: world, ghost --- input ---> memo ---(first time)---> node: a real member
//	breadth first           |   numbers only                 |                         |
//	    |                checks, healing          (state, input) -> (state, packets)   checks of one node
//	    '--- fault ---> replay without merging ---> trace
//
// # Use
//
//	go test ./engine/internal/simulation/search                     # ten seconds
//	MILLRACE_FULL=1 go test ./engine/internal/simulation/search     # half a minute
//	MILLRACE_LONG=1 go test ./engine/internal/simulation/search     # minutes
//	go test ./engine/internal/simulation/search -timeout 0 -run Search -v -scenario all -parallel 2
//	go test ./engine/internal/simulation/search -run Replay -v -scenario restore -steps 'elect1 talk13 restore1' -packets
//	go test ./engine/internal/simulation/search -timeout 0 -run PlantedAreFound -v -planted all
//
// The fourth command takes three to five hours of processor time; -scenario also takes a list of
// names. A fault prints its trace and the command that replays it. A replay takes any steps,
// whatever the bounds. steps.go lists them.
//
// # Steps and bounds
//
// Most steps are coarse: two nodes exchange all that they have to say, and a disk completes its
// writes at once. Every order of such steps is tried. A scenario's bounds allow a few finer ones:
// an exchange that pauses (splits), a lane or packet that arrives alone (packets), and a disk that
// completes its writes one by one (stalls). Snapshots always arrive in a step of their own. A node
// that is down or cut off needs no step, since it is one to which nobody talks.
//
// A search that outgrows its room stops, and reports up to how many steps it has tried all runs.
//
// Clocks move only by steps, and the search decides who campaigns. A leader's clock stands still
// while its followers time out, as in a frozen process, unless it has a lease.
//
// # Merging
//
// States of a node are merged if their fingerprints are equal. These leave out statistics, and
// unless the scenario has reads, they take from a time only whether it has passed. So merging may
// hide runs, and a complete search is no proof. It raises no false alarm, because a fault is
// reported only if it also shows in a replay that merges nothing.
//
// # Checks
//
//   - A leader is elected by the durable votes of an election quorum, and only once. It has all
//     entries that earlier leaders have committed. It steps down if no quorum answers.
//   - Entries that a leader commits are on the disks of a write quorum, and are never replaced.
//     Other nodes commit only what some leader has. Equal log IDs mean equal logs.
//   - A node with only an import may replace it, but never continues it with another's entries.
//   - Messages claim only votes and entries that are durable. Only entries in a snapshot are
//     purged.
//   - Memberships follow the rules of engine/consensus/change.go, and a witness never campaigns.
//   - A read sees every entry that was committed before it began.
//   - No node stops or panics, and none is told that it was rolled back unless it was.
//   - Every exchange of messages ends.
//   - If the scenario says so, each state can heal; see heal.go.
//
// With restored disks, promise.go says for which entries these hold, and limits.go when a cluster
// may need an operator.
//
// # Order of reading
//
//	scenarios.go, scenario.go      what is searched
//	imports.go                     clusters that begin with different imports
//	hosts.go                       new groups on hosts that were restored
//	steps.go, bounds.go            the steps, and which of them a state offers
//	world.go, network.go           a state of the cluster, and the packets in it
//	search.go, replay.go, trace.go the search; confirming and describing a fault
//	check_cluster.go, check_node.go, promise.go, heal.go, limits.go   the checks
//	memo.go, fingerprint.go        the states of one node
//	node.go, inputs.go, observer.go, disk.go, snapshots.go   what surrounds a real member
//	logs.go, table.go              numbers for logs and other values
package search
