// Package sites is not for programs: it tests clusters on modeled networks and disks, in virtual
// time, so its results don't depend on the machine's speed. The default form runs a sample of each
// sweep, and the full form a larger one. This runs all of it:
//
//	go test ./engine/tests/sites -sites.all -timeout 0
//
// CI runs -sites.dense, which lies between that and the full form, when flow control has changed. -sites.seed draws
// other random sites.
//
// random_test.go draws sites below and above their capacity, and scenario_test.go runs them.
// capacity_test.go changes sites under load. cost_test.go holds the syncs, sends and bytes of a write,
// and the time to catch up. latency_test.go checks
// that the loads in loads_test.go take little more time than the network and the disk need.
package sites
