package hosts

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/measure"
)

// Error says why a host can't be used. Any function of the user's end may return it; the caller
// ends the run.
type Error struct {
	Host string
	Err  error
}

// Error returns the host's name and the cause on one line.
func (e *Error) Error() string {
	return "host " + e.Host + ": " + strings.Join(strings.Fields(e.Err.Error()), " ")
}

// errDisconnected is returned by a call whose connection has ended.
var errDisconnected = errors.New("the connection was lost")

// errSilent is why a connection is given up that is still open.
var errSilent = errors.New("no answer")

// agentError is an error that an agent has sent.
type agentError struct {
	Text        string
	Unsupported bool
}

func (e *agentError) Error() string { return e.Text }

// Is lets a run tell a library that lacks a scenario from one that has failed.
func (e *agentError) Is(target error) bool { return e.Unsupported && target == measure.ErrUnsupported }
