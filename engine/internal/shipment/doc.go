// Package shipment sends a snapshot's file from a leader to a peer that lacks purged log entries.
//
//	leader                                                   follower
//	[Sender], one per peer                                   round: is it the leader's vote?
//	   |  reads a chunk, waits for the rate limit               |
//	   |======== MessageSnapshot: id, offset, bytes ==========> [Receiver], one per node
//	   |                                                        |  checks, writes, syncs now and then
//	   |<------- MessageSnapshotReply: bytes held --------------|
//	   |                                                        v  complete: verified, durable, renamed
//	   '-- stopped when the leader's core has heard          Config.Complete --> round: InputInstall
//	       from the follower that it is installed
//
// # Drafts
//
// A sender may begin while the snapshot is still being written. Such a draft has no size and hash,
// so its chunks carry a number instead, and the receiver keeps them in a temporary file. The sender
// holds the footer back until its own file is durable. From then on the chunks carry the ID as
// well, the receiver renames its file, and the transfer is like any other. If the receiver restarts
// or the leader changes before that, the transfer starts again.
//
// # Guarantees
//
//   - Memory does not depend on the size of the state: a sender holds one chunk, and a window
//     bounds the bytes on their way. They count until the peer has written them, so a slow disk
//     slows its sender down.
//   - All senders of a node together stay within their rate limit: a fixed one, or that of a
//     [Pace], which applies only while writes wait.
//   - Only lost bytes are sent again. After a broken connection the sender asks how much the peer
//     holds and continues there, even if the peer was restarted or another leader had sent the
//     start. A file is identified by log ID, size and hash, so chunks of two snapshots never mix.
//   - A receiver accepts chunks only under the vote that its node follows. Its queue is bounded,
//     and it drops what exceeds the limit; the sender finds out by asking, as soon as a reply is
//     late.
//   - A sender stops if its peer is silent or refuses. It never polls busily.
//
// # Reading order
//
// sender.go, receiver.go, errors.go; run.go runs their steps; pace.go sets their rate.
package shipment
