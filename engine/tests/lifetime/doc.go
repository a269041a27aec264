// Package lifetime is not for programs: it tests that hosts which have run for a long time hold no
// more than young ones. It runs on the model in internal/site, in virtual time. The default form
// covers some minutes, and the long form two weeks:
//
//	MILLRACE_LONG=1 go test ./engine/tests/lifetime -v -timeout 0 -lifetime.seed 7
//
// Hosts 1 and 2 never restart, since a restart would hide what they have collected. The third host
// is replaced again and again. Groups come and go, followers lag and get snapshots, and callers
// give up. Two followers never catch up at all.
//
// Heap, goroutines, files and allocations per write must be level between the end of the first
// quarter and the end of the life, and the state machine of each closed member must be collected.
// The seed decides the events; goroutines still run in any order. To find what has grown, pass a
// folder as -lifetime.profiles, and compare the profiles with go tool pprof -diff_base.
//
// lifetime_test.go measures and compares, life_test.go has the events, and state_test.go the state
// machine.
package lifetime
