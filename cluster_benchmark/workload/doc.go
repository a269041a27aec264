// Package workload lets the benchmark suite measure your state machine with your commands.
//
// Call [Register] from the init function of a package in your module, and name its folder:
//
//	./bench.sh --with ../myservice/bench run durable
//
// examples/ledger/bench is such a package. "Your own state machine" in the suite's README lists the
// settings that apply.
package workload
