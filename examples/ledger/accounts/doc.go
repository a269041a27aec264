// Package accounts is the state machine of examples/ledger, and not for programs to import: copy
// what you need. It doesn't depend on gRPC, so tests and benchmarks can run it alone.
//
// command.go encodes commands and their results, and ledger.go applies them.
package accounts
