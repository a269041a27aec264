// Package writes is not for programs: it tests writes, reads and sessions on real nodes, and the
// outcome of calls that fail. cost_test.go measures what a dead, slow or removed peer costs the
// others:
//
//	go test ./engine/tests/writes -run PeerCost -cost.rounds 20 -v
package writes
