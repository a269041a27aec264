// Package testbed is a part of the benchmark suite and not for programs: it runs nodes, a process
// each on this machine, and injects faults into their networks, disks and processes.
//
//	this process, the driver ---> proxy ---> node's process ---> directory, or ext4 on a loop device:
//	                                ^                            full, frozen, failing, without power
//	other nodes' processes ----> proxies: a [Rule] for each direction of a link
//
// The caller decides which fault is injected when, and what it proves. Begin and End of a [Fault] return how often it has really hit something: a
// fault without a hit has shown nothing.
//
// # Requirements
//
// Disks of their own, and with them power losses, need Linux, root, a free loop device for each node, and the programs mount, umount, losetup, fsfreeze
// (util-linux) and mkfs.ext4 (e2fsprogs); see [Testbed.Missing]. Backups need cp. All else works everywhere.
//
// # Promises
//
//   - After [Testbed.Close], nothing is left. A killed run leaves its directory and, for a second, its processes and disks; [New] with the same folder
//     removes these, and nothing else.
//   - [Dark] disconnects a node from the network first, so that every answer it gave rests on syncs before the power loss.
//
// # Effects of faults
//
//   - Links carry streams, as nodes see them: what a network loses or reorders is late, since TCP sends it again or holds back what follows. So a link that is
//     cut holds everything back, the end of connections too. Where it is restored, connections from before stay silent for up to as long again, as TCP
//     tries ever more rarely; new ones work at once.
//   - A full disk has a file that takes all free space. Space that others free is available again.
//   - A frozen disk blocks writes but not reads. A process that waits for it can't even be killed until the disk is thawed.
//   - The loop device of a failing disk is shrunk to a page, so that access beyond it fails with EIO in the kernel, as with a bad sector, and the data is
//     back once the disk is mended. ext4 may have turned read-only by then; it is mounted again for the node's next process.
//   - A power loss ends the file system without a flush (EXT4_IOC_SHUTDOWN). Unlike a disk with a volatile cache, it can't lose data that ext4 had passed to
//     the device without a flush. Data that a node confirmed before its sync usually reaches the disk in time; only a disk that is frozen just before shows
//     the mistake.
//   - A backup is a copy of a stopped node's directory, made by cp -a outside the nodes' disks. A restored node has forgotten the entries that it acknowledged
//     and the votes that it gave since then.
//   - A node's disk has one fault at a time, but one that hangs can lose power.
//
// # Reading order
//
// testbed.go; process.go; fault.go, a table of faults, and what befalls files; disk_linux.go; network.go, the links; errors.go.
package testbed
