// Package live runs the members of groups in real time. Package engine is the handle to it, and the
// simulator takes its place.
//
//	callers ---> Server ---> Mailbox, Intake ---> loop ---> replica.Replica
//	               ^                               |
//	               '-------- Status, Events -------'
//
// A [Server] is one member, as callers see it, and its [loop] drives the replica. An [Owner] has
// what the members of a process share: the log, the transport and the records of peers. A lone node
// has one for itself, and a [Host] one for all its groups.
//
// # Reading order
//
//   - config.go and server.go: a member; life.go and close.go: its start and end
//   - loop.go: a round; caller.go: how calls reach the loop, and wait for it; selfcall.go: those
//     that wait for themselves
//   - write.go, forward.go, read.go, applied.go and membership.go: the calls
//   - export.go, restore.go with parts.go, health.go and measure.go: those of operators
//   - log.go, snapshots.go and network.go with locator.go: the parts as the replica sees them
//   - logging.go, events.go and trace.go: reports
//   - owner.go and join.go: the shared parts, and how a node finds its cluster
//   - host.go, hosted.go, commitwait.go and spread.go: several groups
//
// # Paths that cross packages
//
//   - A start: engine/internal/storage/start.go deals with a damaged log and a full disk, and
//     engine/internal/node/start.go has the steps of each member.
//   - A close: close.go asks the replica, which transfers the leadership and waits for accepted
//     writes (engine/internal/replica/closing.go). Then engine/internal/node/close.go ends all
//     parts; a member that fails begins there. On a host, that ends only the group's share of the
//     log and the transport. host.go closes the shared parts after all groups, and
//     engine/host_groups.go deletes a group's data.
//   - The search for a peer: netio/addresses.go orders the sources of its address. locator.go asks
//     Config.PeerAddress, engine/internal/join/search/finder.go asks the nodes of Config.Join, and
//     engine/internal/identity/locations.go remembers where the peer was last reached.
package live
