// Package cleanup is a part of the benchmark suite and not for programs: it removes what a run
// leaves behind, however it ends.
//
//	ctrl-C, SIGTERM, a closed terminal ---> [Context] ends: the run writes its results, ends its processes, removes its directories
//	SIGKILL, a crash, a power failure  ---> the kernel ends its processes; the next run with the same --out finds an unlocked directory ([Sweep])
//
// # Promises
//
//   - Only directories are removed that a run has made, with a record that it locks until its end.
//     A directory that is locked, has no record, or was moved or copied stays.
//   - On Linux, the processes of a run end with it, even stopped ones. Elsewhere they end
//     themselves when they notice that their parent is gone.
//   - If files can't be locked, nothing is removed.
//
// # Reading order
//
// signal.go with parent_*.go, dir.go; child.go.
package cleanup
