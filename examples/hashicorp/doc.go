// Package hashicorp is not for programs to import; copy its files instead. It moves a program from
// github.com/hashicorp/raft to Millrace:
//
//   - machine.go runs a [raft.FSM].
//   - node.go connects through a [raft.StreamLayer], and replaces ShutdownOnRemove.
//   - members.go adds and removes nodes by name, for a program's own join endpoint.
//   - import.go creates a new cluster from the data of the stopped nodes.
//
// docs/porting.md has the steps, and says what differs between the two libraries.
package hashicorp
