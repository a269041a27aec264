// Package contract declares what a program and the engine's lower layers must both know. Package
// engine has all of it under the same names, so programs import only that. Names in this
// documentation that have no link, such as Config and Raft, are those of package engine.
//
//   - The interfaces that a program implements, such as [StateMachine]. Package engine has their rules.
//   - Events, from [Event] on, and the [Role] of a node.
//   - Errors. After an [UnknownError] a write may have taken effect. Ask FateOf and ClassOf about
//     any error before you look for its type.
//
// The values that nodes also store and send, such as [codec.Entry], [codec.LogID] and
// [codec.Membership], are in package codec.
package contract
