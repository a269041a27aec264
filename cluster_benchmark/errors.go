package main

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/measure"
)

// Exit codes.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130 // 128 + SIGINT, as shells say it; SIGTERM and a closed terminal are taken the same way
)

// usageError says that the command line can't be carried out. main prints it and exits with 2. Its
// text is one line with the flag or argument, the value and the valid values.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

func usagef(format string, args ...any) error { return &usageError{fmt.Sprintf(format, args...)} }

// runError has the failures of a run that has begun. Unlike other errors, they still count after a
// signal, because the signal did not cause them.
type runError struct{ error }

// Unwrap returns the failures.
func (e *runError) Unwrap() error { return e.error }

// errNoValue is returned by a flag for an invalid value; [flagError] adds the details.
var errNoValue = errors.New("invalid value")

// errHere is the reason why ceilings are left out with --connect and --hosts.
var errHere = fmt.Errorf("%w: it would show what this machine allows, not those of the nodes", measure.ErrUnsupported)

// errInterrupted is returned by an interrupted command if nothing else is wrong, after the results
// until then were written. main exits with 130.
var errInterrupted = errors.New("interrupted")

// errNoProgram is wrapped by errors of [findProgram] for a missing program. The library is left
// out, with the reason.
var errNoProgram = errors.New("no program")
