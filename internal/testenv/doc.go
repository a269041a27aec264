// Package testenv gives the tests of all packages the same surroundings: which form of them runs, where their files
// are, and how many run at once.
//
// Tests have a default form, which tries each feature and each kind of fault once, and a long one, which repeats them
// with more seeds, sizes and combinations:
//
//	go test ./...
//	MILLRACE_LONG=1 go test -timeout 0 ./...
//
// On Linux, temporary files are in memory if there is room. Set TMPDIR to put them somewhere else.
// The garbage collector also runs less often. Neither applies to a run with -bench or a [MeasuringFlag].
//
// form.go selects the form, main.go prepares a test process, files.go places temporary files, and
// measuring.go recognizes measurements.
package testenv
