// Package contract declares the interfaces that a program implements, and the results, events and
// errors that it receives. Package engine has all that programs need under the same names, so
// programs read this package and import that one. Names in this documentation that have no link,
// such as Config and Raft, are those of package engine.
//
//   - State machines: [StateMachine] with [Result], and [Snapshotter] with [SnapshotSource]. Every
//     program implements these.
//   - Further things that a state machine can do: [Versioned], [Ticker], [Digester],
//     [ProposalChecker] and [StateChecker].
//   - State machines in a database: [OnDisk], with [Adopter], [BackgroundSyncer] and
//     [SizeEstimator].
//   - Parts of a node that a program may replace: [Log] with [GroupLog], and [Transport].
//   - Events, from [Event] on, and the [Role] of a node.
//   - Errors. After an [UnknownError] a write may have taken effect. Ask FateOf and ClassOf about
//     any error before you look for its type.
//
// The values that nodes also store and send, such as [codec.Entry], [codec.LogID] and
// [codec.Membership], are in package codec.
package contract
