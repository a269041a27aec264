package pipeline

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/codec/contract"
)

// PublicText returns the text of an error for readers without a credential, such as probes. It
// leaves out the state machine's own words, which may quote commands or state.
func PublicText(err error) string {
	var failed *contract.StateMachineError
	if !errors.As(err, &failed) {
		return err.Error()
	}
	public := *failed
	public.Cause = errors.New("the node's log has the cause")
	// Errors that wrap it may have shortened or escaped its text, so keep only what precedes it.
	const begins = "state machine failed"
	if before, _, found := strings.Cut(err.Error(), begins); found {
		return before + public.Error()
	}
	return public.Error()
}
