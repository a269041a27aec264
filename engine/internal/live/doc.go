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
package live
