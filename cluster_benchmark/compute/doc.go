// Package compute is a part of the benchmark suite and not for programs: it plays the goroutines of
// a service that compute beside its Raft node. Go's scheduler has no priorities, so each hand-off
// of a write has to wait for them.
//
//	each of GOMAXPROCS goroutines:  |-- compute --|     rest      |-- compute --|     rest      |
//
// # Promises
//
//   - A goroutine neither yields, allocates nor makes a system call during a burst. Only the
//     runtime's preemption interrupts it.
//   - Bursts follow the wall clock, so they coincide in all processes of a machine. Otherwise the
//     figures of a run would depend on the moments at which its nodes were started.
package compute
