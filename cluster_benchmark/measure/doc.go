// Package measure is a part of the benchmark suite and not for programs: it makes one measurement:
// a target, a scenario, a round, in this process or another. The suite's command, the processes it
// starts and the programs around other Raft libraries all use it, so that all are measured in the
// same way. Those programs stand apart so that the engine's module carries none of their libraries.
//
//	[Job.Run]:  open target -> warm up -> measure -> drain -> settle -> close -> check -> [result.Result]
//	                             |-- load.Run, clients --|              |-- safety.Check --|
//
//	cluster_benchmark peers                              the program around a library, or cluster_benchmark itself
//	[Command.Measure] --- stdin: [Request], JSON ----------> [Main] or [Peer.Serve]
//	     |            <-- stderr: "> " progress, else words --   |  Job.Run on one of its [Target]s
//	     v            <-- stdout: a result line --------------   v
//	result.Result          exit code
//
// A program around a library is its main function:
//
//	func main() {
//		measure.Main(measure.Peer{Targets: []measure.Target{{Name: "mine", Library: measure.Library("example.org/raft"), Open: open}}})
//	}
//
// # Promises
//
//   - What was measured is returned whatever happens after it, also if a measurement is ended
//     early.
//   - Before each measurement memory is given back to the system and the peak of resident memory
//     begins anew.
//   - Opening, draining, settling and what closing leaves unanswered are waited for at most half a
//     minute each.
//   - A capacity ends with the measured time, so that an overloaded target applies its backlog at
//     once.
//   - A request says everything that is measured, and is taken as a whole or refused. The answer is
//     compared with it, since a program in another language may read it in its own way.
//   - Exit codes: 0 with a result, which says itself if its figures can't be used; 1 when something
//     failed; 2 when the request is wrong, or asks for what the target can't serve
//     ([ErrUnsupported]); 130 when SIGINT or SIGTERM ended it without a result. The last line of
//     standard error says why.
//   - What else the machine did in the measured time is read, and before and after the run how long
//     two cores take to wake each other: a busy neighbour shows in these before anybody can tell it
//     from a slower engine.
//
// # Reading order
//
// measure.go, from top to bottom; event.go; overload.go; busy.go; disturbance.go; progress.go, the
// live line. In another process: request.go; serve.go, the process that measures; command.go, the
// process that asks; errors.go.
package measure
