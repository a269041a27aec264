// Package member is a part of the benchmark suite and not for programs: it runs a node in its own
// process, for fault injection, upgrade tests and, through package node, measurements.
//
//	Client   --- requests --->  [Node]  ---  engine.Raft  ---  machine: a list that only grows
//	Session      by a [Way]        |              |
//	         <--- answers -----    +-- Fault      +-- other members, log and snapshots in Config.Dir
//
// [Run] serves a node until it is told to stop, and is all that a node's process does. A program
// with its own requests and state machine uses a [Server] instead. [Dial] connects to a node. A
// [Client] makes every kind of append and read, initializes clusters, changes memberships,
// transfers leadership, takes snapshots and exports, and fetches the whole state.
//
// # Promises
//
//   - An append of a [Session] takes effect once, however often it is sent and to whichever nodes.
//   - A state is captured at one moment while the node goes on.
//
// Clients of a [Node] are not authenticated, and nothing is encrypted.
//
// # Protocol
//
// Each end of a connection begins with a byte, its version. Messages follow: size (4 bytes) of
// everything that follows, number of the call (8), which its answer repeats, kind (1), body; all
// little endian. A server takes the requests of a client in turn, and answers in any order. A long
// answer comes in pieces.
//
//   - [engine.ClassOf] and [engine.FateOf] say the same about the error of a call as about the
//     node's own error. A write without an answer has an unknown outcome. An [Error] names the
//     leader if the node knows it.
//   - Everything that waits while a connection is busy is written at once.
//   - A server answers every request that it has taken before Close returns.
//   - A client that breaks the protocol loses its connection, and no other client does.
//
// Upgrade tests also build this package with the engine of the last release, so it can use only
// that API.
//
// # Reading order
//
// config.go; node.go; operations.go; drift.go; plant.go, the planted bugs; machine.go; request.go;
// client.go; leader.go; the protocol: message.go, link.go, connection.go, server.go, errors.go.
package member
