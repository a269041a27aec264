// Package profile is a part of the benchmark suite and not for programs: it writes CPU profiles and
// execution traces of this process, for the measured time of a run.
//
//	[Files.Start] -- the measured time --> [Running.Stop] --> files for "go tool pprof" and "go tool trace"
//
// Existing files are never overwritten. A process can have one CPU profile and one trace at a time.
package profile
