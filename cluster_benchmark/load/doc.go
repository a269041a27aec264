// Package load is a part of the benchmark suite and not for programs: it has the suite's clients,
// which drive every target and measure its latency.
//
// In a closed loop, each client waits for its answer before it writes again:
//
//	client goroutine (one of Clients)
//	   |  issue: serial into the payload, clock
//	   |----------------> Proposer.Propose / ProposeAsync x Inflight / ProposeBatch of Batch
//	   |<---------------- answered, woken
//	   |  clock; latency into a small buffer
//	   +--- every 32 calls ---> HdrHistogram of the interval; merged into the total
//
//	|---- warm-up ----|------------- measured -------------|-- drain --|
//	                  answered here: counted               wait for outstanding writes
//
// With [Config].Callbacks, the next write is made in the callback of ProposeAsync, and the client's
// goroutine sleeps unless a write fails.
//
// In an open loop, writes become due at a given rate, whether or not earlier ones are answered. A
// free client takes a call that is due; of those that have nothing to do, one watches the clock.
// All the time since a write was due is its latency. Reads become due in the same way,
// independently of the writes.
//
// With a deadline, each write of an open loop has its own goroutine, so that nothing in the
// generator limits the load:
//
//	due --> Propose(ctx with the deadline) --+-- in time ------------------------> answered
//	          ^                              +-- error, certainly not applied ---> refused, if all attempts were
//	          +------ attempts are left -----+-- unknown outcome, or too late ---> late
//
// # Promises
//
//   - The clock of a write starts when the one before was answered, so that no time between two
//     writes is missed.
//   - Writes count if they are answered within the measured time. The histogram also has those
//     still outstanding at the end, so that it shows a stall that lasts beyond it. In an open loop,
//     writes that were due in the measured time and never issued are recorded with the time that
//     they had waited.
//   - A refused write of an open loop is tried again while its clock goes on. A write with an
//     unknown outcome has failed and has no latency.
//   - With a deadline, refused and late writes are counted ([result.Overload]) and are no errors.
//     Only writes answered in time and within the measured time have a latency, which includes
//     their earlier attempts.
//   - The generator is measured too ([result.Generator]): how late it issued writes although a
//     client was free.
//   - The outcome of each write is in its client's [safety.Book]. A read must see every write that
//     was acknowledged to any client of its group before the read began; violations are counted
//     ([result.Reads].Stale).
//   - After [Run.Drain] has returned true, no goroutine is left.
//
// # Decisions
//
//   - There is one clock reading per call, by time.Since, which reads only the monotonic clock.
//   - With Inflight above 1 a client issues that many writes, then sleeps until the last one is
//     answered: one wake-up per window.
//   - A histogram per client would take a gigabyte for 4096 clients. One behind a lock, visited
//     once in 32 calls, costs less than the cache misses. A sample is recorded once, into the
//     histogram of its interval; these are merged into the total.
//   - All clients of an open loop share one schedule, as the callers in a program share its leader.
//     Arrivals are the same in every run with the same rate.
//   - Go's timers are up to a millisecond late on an idle machine; on Linux the clock is a kernel
//     timer, which is 20 to 40 µs late.
//   - Payloads are random bytes, different for each client, so that neither disk nor codec can
//     compress them.
//
// # Reading order
//
// load.go, a run from start to drain; client.go, the loops; chain.go; open.go, when calls of an
// open loop are due; deadline.go; read.go; histogram.go; errors.go.
package load
