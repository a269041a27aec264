// Package sites is not for programs: it tests clusters on modeled networks and disks, in virtual
// time, so its results don't depend on the machine's speed. The default form runs a sample of each
// sweep, and the full form a larger one. This runs all of it:
//
//	go test ./engine/tests/sites -sites.all -timeout 0
//
// CI runs -sites.dense, which lies between that and the full form, when flow control has changed.
// -sites.seed draws other random sites.
//
// # Comparing with the last release
//
//	go test ./engine/tests/sites -run AgainstReleases -timeout 0 -sites.base released -sites.seed 1000 -sites.count 200
//
// This runs random services with the checkout and with the base, and fails for the seeds that are
// clearly worse. Even seeds are below capacity, and odd ones above. The base is a commit, or
// "released". -sites.subject judges a commit instead of the checkout, and -v prints every run. CI
// runs the first seeds when the engine has changed.
//
// Runs differ, so each version runs a site a fixed number of times, with the same series of
// arrivals. The site fails if the mean of a figure is worse by more than its margin.
// figures.worseThan has the margins.
//
// The first 16 sites run 1 to 40 times, according to their measured scatter. Other sites run 8
// times, which is too few for some overloads. -sites.runs sets another number.
//
// # Reading order
//
// random_test.go draws sites below and above their capacity. service_test.go adds the calls and
// settings of a busy service. scenario_test.go runs a site, with the calls in clients_test.go.
// figures_test.go measures and judges a run, and releases_test.go compares the versions.
// capacity_test.go changes sites under load. cost_test.go holds the syncs, sends and bytes of a
// write, and the time to catch up. latency_test.go checks that the loads in loads_test.go take
// little more time than the network and the disk need. parallel_test.go runs one site on each
// processor.
package sites
