// Package codec defines the types of the protocol and their encodings: terms, votes, log entries,
// memberships, and the messages between nodes. All other packages use it. Programs that embed the
// engine find the types that they need in package engine, under the same names.
//
// # Formats
//
// The leader encodes each batch of entries once, as a [Frame]. The same bytes are sent to all peers
// and written to all logs. Anything that differs per peer or per node is put in front of them:
//
//	                              +-------------------------------+
//	                              | frame: leader, first index,   |
//	                              | entries, CRC32C               |
//	                              +-------------------------------+
//	                                  |                      |
//	                            to each peer            to each log
//	                                  v                      v
//	+-------------------------------+-------+    +--------------------------------+-------+
//	| message: vote, previous log   | frame |    | record: sequence number,       | frame |
//	| ID, commit index, CRC32C      |       |    | last durable record, CRC32C    |       |
//	+-------------------------------+-------+    +--------------------------------+-------+
//	  [Message], in this package                   in package wal
//
// Followers verify a frame once and store it unchanged. If a log is truncated within a frame,
// [CutFrame] encodes the rest again. Witnesses receive and store only the header ([HeaderFrame]).
//
// [Message] is the header of all messages between peers. Snapshots and forwarded proposals follow
// it as [Data] instead of a frame. A [Handshake] starts each connection.
//
// To build a frame without copying, allocate a buffer with [FrameHeaderSize] unused bytes, append
// the entries with [AppendEntry], and call [SealFrame]. [SealData] works the same way.
//
// # Guarantees
//
//   - Decoders never panic. They check each size against its limit and the available data before
//     they allocate memory. Memberships are never compressed, so a small message can't expand into
//     a large one.
//   - Each value has exactly one encoding, except for compressed data, which depends on the version
//     of the compressor.
//   - Checksums detect any single flipped bit in frames, messages, data and handshakes. Memberships
//     and log bases are always part of one of these, of a record or of a snapshot.
//   - Each format has a version. Decoders reject unknown versions with [ErrVersion].
//   - Encoding or decoding a frame, message or data needs no memory besides the caller's buffer.
//     Compression, memberships and handshakes do.
//   - Decoded values alias the input only where the documentation says so.
//   - Encoders panic on invalid values. If a value is too large because of the caller's data, they
//     return an error.
//
// Integers are little endian. Headers have fixed sizes and offsets, for fast access; only entries
// and memberships use variable-length integers. The files in testdata fix every format: changing
// one requires a new version.
//
// # Reading the code
//
//	types.go                      terms, log IDs, votes, entries
//	frame.go, compression.go      frames and their compression
//	message.go, data.go           messages between peers
//	membership.go, quorum.go      members and quorum systems
//	handshake.go                  the start of a connection
//	base.go, chunk.go             the start of a log; parts of snapshots
//	forward.go                    proposals sent to the leader
//	exchange.go                   structs that the packages pipeline, wal and netio pass to each other
//	reader.go, errors.go          helpers
package codec
