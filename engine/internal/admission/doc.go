// Package admission decides how much a leader may append to its log. It is pure: time comes in as an
// argument.
//
//	callers --> queue, in pipeline.Intake --> log --> commit --> state machine --> answers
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
//   - Whatever its rules conclude, the target is at least 1.5 times the path, the window keeps the path
//     full, and the backlog of another group on the host does not count as distance. For an overloaded
//     relay whose leader is below level 5, that is the shortest path that it has measured.
//   - It shrinks only on evidence: a frame that takes much longer than the path.
//   - It refuses nothing. [Window.Allowance] allows refusals only after congestion has persisted, and
//     a good part of the work was for callers that had left.
//
// # Reading order
//
// role.go has the parameters of each role, and limits.go the limits that no rule can cross. The rules are
// in window.go, the size; latency.go, the latency without a backlog; probe.go, how a full window
// measures that; meter.go, the capacity; congestion.go and overload.go, the evidence of overload;
// sharing.go, bulk writes beside other groups. pipeline/admit.go describes the whole path.
//
// # Changing a rule
//
// The diff of the traces in testdata shows what a change does to each role. engine/tests/sites shows
// whether that is better:
//
//	go test ./engine/internal/admission -run Traces -rewrite
//	go test ./engine/tests/sites -sites.dense
package admission
