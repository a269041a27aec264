// Package progress logs how far the long steps of a start have come.
//
//	group 1 --- Task ---+
//	group 2 --- Task ---+--- Meter of one Step ---> a record every five seconds
//	group n --- Task ---+
//
// A [Meter] adds up the tasks of all groups, so a host logs as much as a lone node. It polls them
// from a timer, so it also reports a state machine that hangs, and adds nothing to the work itself.
// Work that is both small and quick is not logged.
//
// A nil Meter does nothing, and reads no clock. The simulator uses that.
package progress
