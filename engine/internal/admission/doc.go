// Package admission decides how much a leader may append to its log. It is pure: time comes in as an
// argument.
//
//	callers --> line, in pipeline.Intake --> log --> commit --> state machine --> answers
//	            a caller that leaves         |<--------- the Window ---------->|
//	            costs nothing here           about 200 ms of work, beyond the time of the path
//
// An entry in the log must be applied even if its caller has left, so a long backlog there makes every
// write late, and retries keep it long. The [Window] measures how long frames take from their append until
// they are applied. It holds as much as the slowest stage, whether disk, link or state machine, completes
// in a target time. Bulk proposals have a window of their own within it, and a follower has one for
// the proposals that it forwards.
//
// # Promises
//
//   - The window never stops all writes: an empty one has room.
//   - It shrinks only on evidence: a frame that takes much longer than the path.
//   - It refuses nothing. [Window.Allowance] allows refusals only while frames keep waiting for each
//     other, and a good part of that work was for callers that had left.
//
// # Reading order
//
// window.go, the size; latency.go, the latency without a backlog; probe.go, how a full window
// measures that; meter.go, the capacity; overload.go, the evidence of overload.
// pipeline/admit.go describes the whole path.
package admission
