// Package testbed is a part of the benchmark suite and not for programs: it runs nodes, a process
// each on this machine, and injects faults into their networks, disks and processes.
//
//	this process, the driver ---> proxy ---> node's process ---> directory, or ext4 on a loop device:
//	                                ^                            full, frozen, failing, without power
//	other nodes' processes ----> proxies: a [Rule] for each direction of a link
//
// The caller decides which faults to inject, when, and what to conclude. [Testbed.Begin] and
// [Testbed.End] count hits: the number of times that a [Fault] actually affected something. A fault
// with no hits has tested nothing.
//
// # Requirements
//
// Disk faults and power losses need a separate disk for each node. That requires Linux, root, a
// free loop device per node, and the programs mount, umount, losetup, fsfreeze (util-linux) and
// mkfs.ext4 (e2fsprogs); see [Testbed.Missing]. Backups need cp, and [Terminated] and [Halted] need
// Unix signals. Everything else works on any system.
//
// # Promises
//
//   - [Testbed.Close] removes everything that the testbed created. A killed run leaves its
//     directory behind and, for about a second, its processes and disks. Calling [New] with the
//     same folder removes these leftovers and nothing else.
//   - [Dark] disconnects a node before it stops the disk, so the node can't send an acknowledgement
//     that depends on a sync after the power loss.
//
// # Effects of faults
//
//   - Links simulate faults as an application sees them over TCP: lost or reordered packets show up
//     as delays. A cut link holds back all data, and also the closing of a connection. When the
//     link is restored, existing connections stay silent for a random time up to the length of the
//     outage, which imitates TCP's retransmission backoff. New connections work immediately.
//   - A disk is filled by a file that takes up all free space. Space that the node frees afterwards
//     can be used again.
//   - A frozen disk blocks writes but not reads. A process that waits for it can't even be killed
//     until the disk is thawed.
//   - The loop device of a failing disk is shrunk to a page, so that access beyond it fails with
//     EIO in the kernel, as with a bad sector, and the data is back once the disk is mended. ext4
//     may have turned read-only by then; it is mounted again for the node's next process.
//   - A power loss shuts the file system down without a flush (EXT4_IOC_SHUTDOWN). Unlike a disk
//     with a volatile cache, it can't lose data that ext4 has already passed to the device. If a
//     node acknowledges data before syncing it, the data usually still reaches the disk in time, so
//     the bug only shows if the disk is frozen just before the power loss.
//   - A backup is a copy of a stopped node's directory, made by cp -a outside the nodes' disks. A
//     restored node has forgotten the entries that it acknowledged and the votes that it gave since
//     then.
//   - A node's disk has one fault at a time, but one that hangs can lose power.
//
// # Reading order
//
// testbed.go; process.go; fault.go (the faults, and operations on a stopped node's files);
// disk_linux.go; network.go (the links); errors.go.
package testbed
