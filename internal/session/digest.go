package session

import (
	"hash/crc32"

	"github.com/millrace/millrace/codec"
)

// DigestLevel is the protocol level from which snapshots contain the digests of commands.
const DigestLevel = codec.Level6

// digestOf tells a command from another one under the same serial. Snapshots contain the result, so
// it must never change.
//
// It has two checksums, since a program may end its commands with their own checksum of either
// kind. That checksum is then the same for all its commands.
func digestOf(data []byte) uint64 {
	return uint64(codec.Checksum(data))<<32 | uint64(crc32.ChecksumIEEE(data))
}

// digestState says where a record's digest is kept.
type digestState uint8

const (
	// digestUnknown: the record comes from a snapshot without its digest. Any command with its
	// serial counts as a retry.
	digestUnknown digestState = iota
	// digestInMemory: the command was applied below [DigestLevel]. Snapshots never get its digest,
	// even later: replicas that have restored the record lack it, and their snapshots would differ.
	digestInMemory
	// digestStored: snapshots contain the digest.
	digestStored
)

// SetLevel tells the table of its cluster's protocol level, at the same entry on every replica.
// From [DigestLevel] on, it is encoded with the digests of later commands.
func (t *Table) SetLevel(level codec.Level) {
	t.storesDigests = t.storesDigests || level >= DigestLevel
}

// noteDigest records the digest of a new command. That must precede the call of the state machine,
// which may change the data.
func (t *Table) noteDigest(r *record, data []byte) {
	r.digest, r.digestState = digestOf(data), digestInMemory
	if t.storesDigests {
		r.digestState = digestStored
	}
}

// differsFrom reports whether the record is known to belong to a command with other data.
func (r *record) differsFrom(data []byte) bool {
	return r.digestState != digestUnknown && r.digest != digestOf(data)
}
