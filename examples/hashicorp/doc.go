// Package hashicorp is not for programs to import, but to copy. It moves a program from github.com/hashicorp/raft to Millrace:
//
//   - machine.go runs an unchanged [raft.FSM].
//   - import.go begins a new cluster with the data of a stopped node.
//
// docs/hashicorp.md has the steps, and says what differs between the two libraries.
package hashicorp
