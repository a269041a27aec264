// Package awake is a part of the benchmark suite and not for programs: it keeps the cores from
// halting during a measurement, as the kernel's idle=poll would, but without privileges.
//
// A virtual core that has halted needs the host to wake it. On a busy host that takes up to
// milliseconds, which the guest sees as CPU steal, and a benchmark as latency. The loops can also
// do harm: a host that limits the processor time of the whole machine stops it more often, and the
// guest can't see that limit.
//
//	the run --- [Start] ---> a process of its own, [Child]: on each core, a thread of the idle scheduling class that spins
//
// # Promises
//
//   - Any other thread takes the core from a loop as soon as it wakes.
//   - There is one loop for each core of the run's affinity mask.
//   - The loops end with the run, even if it is killed; see package child.
//   - [Check] refuses systems other than Linux, and a CPU quota that the loops would use up.
//
// # Decisions
//
// The loops have their own process, so that they take none of Go's processors from a target, and
// their processor time can be told from that of the target and of other programs.
//
// # Reading order
//
// awake.go; loops_linux.go.
package awake
