// Package identity binds node IDs to data directories, and stores what a node must remember about
// itself and its peers. It is the half of package peers that has a lock and a disk; see there for
// the rules and their numbers.
//
//	transport --Verify--> Registry --RememberPeer--> log      one for each process: its groups share their connections
//	                         |
//	   peers.Table -----> Metadata                            one for each group: its members, epochs, fingerprint and floor
//
// Any goroutine may use both. A write is durable before anything that is submitted to the log
// later.
//
// # Reading order
//
//   - registry.go, metadata.go: which data directory belongs to a node ID (rule 1)
//   - epochs.go, floor.go: what detects a restored disk, and how far its node must catch up (rules
//     7 and 8)
//   - disk_epoch.go: the same for a copy of a running node, once for all groups
//   - rollbacks.go: how all groups learn that their disk was restored
//   - locations.go: where members were last reached
//   - records.go: a struct for each stored record; v1.go: their encoding
package identity
