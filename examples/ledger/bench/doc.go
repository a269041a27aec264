// Package bench hands the ledger's state machine to the benchmark suite, and is not for programs to
// import. In the root of the clone:
//
//	./bench.sh --with examples/ledger/bench run durable
package bench
