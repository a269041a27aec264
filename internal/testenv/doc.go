// Package testenv gives the tests of all packages the same surroundings: which form of them runs,
// where their files are, and how many run at once.
//
// Tests have three forms, which differ in the number of seeds, sizes and combinations:
//
//	go test ./...                              # default: each behavior, and a sample of each sweep
//	MILLRACE_FULL=1 go test ./...              # full: what every run of .ci/run covers
//	MILLRACE_LONG=1 go test -timeout 0 ./...   # long: what .ci/run all covers
//
// A test chooses its size with [Sample], [Pick] or both:
//
//	seeds := testenv.Pick(testenv.Sample(10, 40), 200)
//
// [OnlyFull] and [OnlyLong] leave a whole test to a larger form.
//
// On Linux, temporary files are in memory if there is room. Set TMPDIR to put them somewhere else.
// The garbage collector also runs less often. Neither applies to a run with -bench or a
// [MeasuringFlag].
//
// form.go selects the form, main.go prepares a test process, files.go places temporary files, and
// measuring.go recognizes measurements.
package testenv
