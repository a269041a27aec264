// Package chaos is a part of the benchmark suite and not for programs: it injects faults into a
// Millrace cluster while clients use it, and checks at the end that no acknowledged write was lost.
//
//	Options --> Run                                                what each part may know
//	             |-- clients   every kind of read and write         only the answers that they get
//	             |-- cluster   the nodes, each on its host          processes, ids, connections
//	             |-- injector  one or two faults at once, by seed   everything
//	             '-- Outcome   verdict, faults that hit, unavailability
//
//	testbed: hosts and their faults     member: a node and its client     safety: the checker
//
// A fault lasts a few seconds and is then healed. The next fault waits until every node has caught
// up. This keeps the effect of each fault visible, and keeps successive faults from destroying more
// replicas than the engine can tolerate.
//
// # Reading order
//
// Start with options.go, run.go and inject.go. faults.go lists all kinds of faults; operator.go and
// import.go implement those that imitate an operator. Then read cluster.go, clients.go, node.go
// (the code that runs in a node's process), outcome.go and errors.go.
package chaos
