// Package chaos is a part of the benchmark suite and not for programs: it injects faults into a
// cluster of the engine while clients use it, and checks at the end that no acknowledged write was
// lost.
//
//	Options --> Run                                                what each part may know
//	             |-- clients   by every way of the engine           only the answers that they get
//	             |-- cluster   the nodes, each on its host          processes, ids, connections
//	             |-- injector  one or two faults at once, by seed   everything
//	             '-- Outcome   verdict, faults that hit, unavailability
//
//	testbed: hosts, and the faults there     member: a node and its client     safety: the checker
//
// A fault lasts a few seconds. Then everything is restored, and the next fault waits until every node has caught up. So the effect of each is visible by
// itself, and no two can destroy more copies than the engine promises to survive.
//
// # Reading order
//
// options.go, run.go, inject.go; faults.go, all kinds, with operator.go and import.go, what operators do; cluster.go; clients.go; node.go, the
// process of a node; outcome.go; errors.go.
package chaos
