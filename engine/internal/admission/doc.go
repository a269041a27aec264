// Package admission decides how much a leader may append to its log, and how much a follower may
// forward to it. An entry in the log must be applied even if its caller has given up, so calls wait
// in the proposal queue until the admission [Window] has free space. The package is pure: time
// comes in as an argument.
//
// docs/flow-control.md explains how the window works with the other queues, what it promises, and
// how to test a change to a rule. estimates.md, in this folder, lists the estimates that steer the
// window and the other waits.
//
// # Reading order
//
//   - role.go: the parameters of each role.
//   - limits.go: the limits that no rule can cross.
//   - window.go: the frames in flight, and the size of the window.
//   - latency.go: the baseline latency, which is that of a write without a backlog.
//   - probe.go: how a window that stays full measures the baseline latency.
//   - meter.go and usual.go: the capacity, and the smoothed times of a commit.
//   - congestion.go and overload.go: the evidence of overload, and load shedding.
//   - sharing.go: bulk writes beside other groups on the same host.
package admission
