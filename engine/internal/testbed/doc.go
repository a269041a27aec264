// Package testbed starts clusters of real nodes for tests, through the exported API of package
// engine. Tests inside that package can't use it.
//
//   - cluster.go: [Start], [Cluster] with [Options] and what tests do with it; alone.go: one node
//   - hosts.go: [StartHosts] and [HostCluster], three hosts with several groups
//   - calls.go, snapshots.go, observe.go: helpers for writes and sessions, for snapshots, and for
//     events and logs
//   - site.go: puts nodes on the modeled links and disks of package site
//   - cables.go: connections that can be cut; disks.go: disks that are slow or stall
//   - register.go: a state machine that keeps its entries; kept.go: the same with snapshots;
//     ondisk.go: one with a disk of its own
//   - blob.go: a state machine with a state of any size; costly.go: one whose entries take time
//   - errordocs.go: [DocumentedErrors] reads the godoc of the errors
//   - main.go: [Main], for each package's TestMain; wait.go: waiting for what has no event, and
//     comparing directories
package testbed
