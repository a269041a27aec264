package measure

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/target"
)

// Exit codes of a process that measures.
const (
	exitOK          = 0
	exitFailed      = 1
	exitRefused     = 2
	exitInterrupted = 130 // 128 + SIGINT, as shells say it; SIGTERM is taken the same way
)

// ErrUnsupported is [target.ErrUnsupported], for a [Target]'s Open. [Command.Measure] returns it; a
// comparison leaves the target out and says why.
var ErrUnsupported = target.ErrUnsupported

// errInterrupted is returned by [Peer.Serve] if its context ended a measurement before there was a
// result.
var errInterrupted = errors.New("interrupted")

// refusal is [ErrUnsupported] in other words: those of a process that refused a request.
// [Peer.Serve] returns it before it measures, and [Command.Measure] for that process.
type refusal struct{ why string }

func (e *refusal) Error() string { return e.why }

// Unwrap returns [ErrUnsupported].
func (e *refusal) Unwrap() error { return ErrUnsupported }

func requestf(format string, args ...any) error {
	return &refusal{"request: " + fmt.Sprintf(format, args...)}
}

// exitCode returns what an error of [Peer.Serve] means.
func exitCode(err error) int {
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, ErrUnsupported):
		return exitRefused
	case errors.Is(err, errInterrupted):
		return exitInterrupted
	}
	return exitFailed
}
