// Package storage owns the files of one process: its log, and the directories of its snapshots. A
// lone node, a host and the simulator all use it, so each decision about files is made once.
//
//	Start --- is the log lost, or was a repair begun? ------------------- yes ---.
//	  | no                                                                       |
//	  check the claim, attempt --- damaged, and may the node repair itself? -- repair, attempt
//	             |                                                               |
//	             Open: the log, the list of groups, the snapshots' lock and claim
//	             Storage.Group, for each member; package node has the member's steps
//
// A node may repair itself if it has Join and no fixed ID (Config.AwaitLeaders is then set), keeps
// no state on disk, and finds that its groups have leaders without it. Any other node with a
// damaged log returns that error.
//
// Whenever a step fails on a full disk, one thing is deleted and the step is repeated: spare files
// and old snapshots make room for the repair's marker, and the data that was set aside makes room
// for the new log. If nothing is left to delete, the start fails with the disk's error. So does
// an attempt that [Config].MayRepeat rules out.
//
// # Reading the code
//
// config.go says where the files are, and in [Rules] how a lone node differs from a host. start.go
// is the picture above, storage.go opens and closes, and group.go is one member's use of it. The
// other files have one decision each:
//
//   - claim.go: whether snapshots belong to the log.
//   - repair.go: whether a node may give up its data. Package repair moves the files.
//   - space.go: how space is freed. Package space has the order in which files are deleted.
//   - removed.go: when the files of a removed group are deleted.
//   - damage.go: how an entry that the open log can't read is purged.
package storage
