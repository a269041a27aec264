// Package control defines the messages that nodes exchange beside those of Raft, and their
// encoding. It is pure.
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
//	                                           before a cluster is initialized;
//	                                           while the node was rolled back
//	ApplyProbe     the leader, its successor   while a transfer waits for writes      answers once it has applied its entries
//	RemovalQuery   a node without a leader     once per election timeout              answers if it knows of the removal
//	RemovalReply   a member, the asker         after a RemovalQuery                   reports that it was removed
//	GroupGone      a host without the group    after a RemovalQuery                   the same, if no quorum is left
//	StateCheck     a member, the leader        each timeout, if its results differ    reports that, and looks for results that vary
//	AddressHint    a member, the leader        while it reaches a member elsewhere    dials that address, too
//	TraceContext   a member, the leader        before a traced, forwarded proposal    continues the trace
//	Announce       any node, a peer            after a start or a broken connection   notes the sender's protocol level
//
// These have a kind of their own in package codec:
//
//	LeaseTerms     the leader, each member     after an election or a broken          keeps the lease, or learns that it may
//	                                           connection                             hold an early election
//	LeaseAck       a member, the leader        after LeaseTerms                       counts the member towards its lease
//	Committed      any node, a member          after its Announce; to find out        votes for no candidate without that entry,
//	                                           whether a longer log was abandoned     or answers with its own in that place
//	ClockQuery     the leader, each voter      after an election, then every 5 s      answers with its wall clock
//	                                           while it writes the time
//	ClockReply     a voter, the leader         after a ClockQuery                     lets the time leap if a majority agrees
//	Withdraw       a member, the leader        when the caller of a forwarded         drops the proposal, unless it is in the log
//	                                           proposal leaves
//	MemberData     a member, the leader        while the membership has other data    writes it into the membership
//	                                           for it than its configuration
//	GroupsQuery    a restored host, each peer  until it has stored an answer          answers with its highest group
//	GroupsReply    a host, the asker           after a GroupsQuery                    needs no report from it in higher groups
//	ForwardQuery   a member, the leader        while a forwarded proposal has waited  answers with ForwardLost, unless it is
//	                                           long for its answer                    still working on the proposal
//	ForwardLost    the leader, the asker       after a ForwardQuery                   gives the proposal an unknown outcome
//	Epochs         any node, a member          before a HelloAck; after its disk's    stores the sender's epoch, and recovers
//	                                           epoch has advanced                     if its own was set back
//
// A node closes the connection on a kind of message that it doesn't know. So if an announcement is
// out of date, the broken connection makes the sender ask for the level again. Despite their name,
// these messages don't all use the control stream.
//
// [VoteInfo] is no message of its own: it is part of vote requests and replies. Package replica
// handles StateCheck, AddressHint, ApplyProbe, TraceContext, Withdraw, MemberData, the two about
// forwards, the two about clocks and the three about removals, and package peers the rest.
//
// # Reading order
//
//   - messages.go: a struct for each message
//   - v1.go: their encoding in protocol v1, which borrows the fields of Raft's messages; no other
//     file knows how
//   - v2.go: the encoding of messages that have a kind of their own
//   - epochs.go: how peers learn how far a disk has got
//   - lost.go: how the sender of a forwarded proposal learns that no answer will come
package control
