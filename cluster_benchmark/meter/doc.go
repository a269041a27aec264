// Package meter is a part of the benchmark suite and not for programs: it records when the machine
// itself stands still, as under a hypervisor's or a container's CPU limit. It needs Linux, but no
// privileges.
//
//	the run, or a host's agent --- [Start] ---> a process of its own, [Child]
//	                           <-- [Meter.Stop]: a [Trace], which [Trace.During] cuts to the measured time
//
// One thread sleeps for 2 ms at a time. A wake-up that is over 1 ms late is a pause, unless the
// thread spent that time waiting behind other threads. Some kernels count a cgroup's throttling as
// such waiting, so the meter also polls the cgroup's counters.
//
// # Promises
//
//   - A target's stalls, garbage collections and busy threads are not pauses.
//   - The meter ends with the run, even if that is killed; see package child.
//   - A meter that can't start, or that dies, gives no trace and fails no run.
//
// # Limits
//
// A pause can be up to 2 ms longer than recorded. The thread sees only the core that it sleeps on,
// and misses a pause that begins while it waits behind another thread.
//
// # Reading order
//
// meter.go; trace.go; child_linux.go; sleeper_linux.go.
package meter
