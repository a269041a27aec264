// Package repair sets the data of a node aside, so that the node can join its cluster again under a
// new ID. Package storage decides whether it may.
//
//	damaged --- prepare ---> damaged --- write the marker ---> under repair --- finish ---> empty
//	            |                        |                                      |
//	            creates the folders,     replaces IDENTITY                      moves the files, records
//	            tries a rename           in one step                            the time, deletes the marker
//
// # Guarantees
//
//   - One durable marker decides a repair. Until it is written, the node's data is unchanged, and
//     restoring the damaged file is enough. From then on, each start continues the repair.
//   - The marker is the IDENTITY file in another format version. So every version of the log, and
//     every tool, refuses a directory whose files are moved in part.
//   - Only files with the names that a node writes are moved or deleted; see package datadir. Links
//     are not followed. The folders "wal" and "snapshot" stay, so they may be mount points.
//   - Files stay on their volume. They go to "damaged-<time>" in the data directory if that is on
//     the same one, and otherwise to a folder of that name at the top of their own.
//
// # Files
//
// The old IDENTITY is copied to the "damaged-<time>" folder if there is room. These empty files
// support repairs:
//
//	REPAIRED-<time>         the time of the last repair
//	GROUP-<n>               the host has this group, which starts working once the file is durable;
//	                        with the suffix .manual, the group rules out any repair
//	wal/groups-listed.TEMP  the list of groups is complete; every version deletes this file when it
//	                        opens the log, so one that keeps no list invalidates it
//	LOG-<incarnation>       in SnapshotDir: the log that used this directory last
//
// # Reading the code
//
// node.go inspects a node's directories. begin.go, marker.go and finish.go are the steps above.
// folders.go lists and deletes the folders with old data, last.go keeps the time of the last
// repair, groups.go the groups of a host, and claim.go the log to which the snapshots belong.
// files.go has helpers.
package repair
