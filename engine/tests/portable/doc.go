// Package portable is not for programs: it tests that data directories work under any path, and
// that they move between Linux and Windows. Each host runs in a process of its own, so that it can
// be killed.
//
// The tests in wine_linux_test.go need a program that takes a Windows program and its arguments,
// and replaces itself with Wine:
//
//	MILLRACE_WINE=/path/to/runner go test ./engine/tests/portable
package portable
