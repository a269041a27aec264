// Package control defines the messages that nodes exchange beside those of Raft, and their encoding. It is pure.
//
//	message        from, to                    when                                   what the receiver does
//	Digest         any node, a peer            before a stream of entries or a        compares it with its own, and rejects the
//	                                           snapshot; after a mismatch             sender if the logs have diverged
//	Hello          any node, each member       after a start, a broken connection     checks the epoch against the one that it
//	                                           or a replaced log                      remembers, and answers
//	HelloAck       the receiver of a Hello     at once                                stops repeating its Hello
//	StaleDisk      a node that remembers more  after a Hello, or a denied entry       sets its floor, and answers with RolledBack
//	RolledBack     a restored node, that peer  after StaleDisk                        as leader, fills the node's log again
//	Diverged       a node without a digest     for each packet of a rejected peer     fails the calls that wait for the sender
//	ClusterProbe   any node, a peer            before a leader replicates to it;      answers as to a pre-vote, with its VoteInfo
//	                                           before a cluster is initialized
//	RemovalQuery   a node without a leader     once per election timeout              answers if it knows of the removal
//	RemovalReply   a member, the asker         after a RemovalQuery                   reports that it was removed
//	GroupGone      a host without the group    after a RemovalQuery                   the same, if no quorum is left
//	StateCheck     see StateStep               six steps, every few timeouts          compares its state machine with the others'
//	AddressHint    a member, the leader        while it reaches a member elsewhere    dials that address, too
//	TraceContext   a member, the leader        before a traced, forwarded proposal    continues the trace
//
// With the six steps of StateCheck, those are 18 messages. [VoteInfo] is not one of its own: it is part of vote requests and replies.
//
// Package peers has the rules for the first seven, and package replica handles the rest.
//
// # Reading order
//
//   - messages.go: a struct for each message
//   - v1.go: their encoding in protocol v1, which borrows the fields of Raft's messages; no other file knows how
package control
