// Package futile backs off from optional waits that don't pay, such as a wait for more writes
// before a sync.
//
// A short limit does not make such a wait cheap: on Linux, an idle Go program sleeps in whole
// milliseconds.
package futile
