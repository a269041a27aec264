// Package sites is not for programs: it tests clusters on modeled networks and disks, in virtual
// time, so its results don't depend on the machine. The default form runs a sample of each sweep.
//
//	go test ./engine/tests/sites -sites.all -timeout 0
//
// capacity_test.go checks that no write fails below the capacity of a site. latency_test.go checks
// that the loads in loads_test.go take little more time than the network and the disk need.
package sites
