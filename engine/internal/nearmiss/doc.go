// Package nearmiss finds types that almost implement an optional interface.
//
// A state machine, a log or a transport gets a feature by implementing an interface. So one wrong
// signature turns the feature off, as does a wrapper that doesn't forward the method, and the
// compiler notices neither. For an OnDisk state machine that would apply entries twice.
//
// A wrapper's own methods don't show what it hides, so the search reads the types of its fields,
// including private ones. It calls nothing on them, and reads only those that could be the wrapped
// value.
//
// machine.go checks state machines, and parts.go logs and transports. signatures.go looks up
// methods.
package nearmiss
