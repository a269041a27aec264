// Package loopdisk provides ext4 file systems in files, mounted through loop devices, whose power
// can be cut: unsynced data is lost, as when a machine loses power. Tests and the benchmark's fault
// injection run nodes on them. It needs Linux, root, and the programs mount, umount, losetup and
// mkfs.ext4.
//
// There are two differences to a real power cut:
//
//   - An fsync that is in progress during the cut sometimes returns success, although its data is
//     lost. In a loop of write and fsync, that happened in 45 of 400 cuts: jbd2 takes a transaction
//     that is neither running nor being committed, because the journal was aborted, for one that is
//     on the disk. So writes that are confirmed during a cut prove nothing.
//   - A [Disk] keeps everything that ext4 passed to the device without a flush, which a disk with a
//     cache of its own may lose. [Cached] has such a cache.
//
// [Disk.Thin] makes a disk whose syncs can fail while its file system goes on.
package loopdisk
