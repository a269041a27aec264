package engine

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/internal/fault"
)

// checkProposal asks the state machine about a command, if it is a [ProposalChecker].
func (r *Raft) checkProposal(data []byte) error {
	if r.loop.checker == nil {
		return nil
	}
	return askChecker(r.loop.checker, data)
}

// askChecker is separate, so that checkProposal is inlined into every write.
func askChecker(checker ProposalChecker, data []byte) error {
	// Without the copy, the compiler would move the data of all calls to the heap.
	if err := checker.CheckBeforeProposal(bytes.Clone(data)); err != nil {
		// The error is not wrapped, since FateOf would take a foreign error for an unknown outcome.
		return fault.Argument("a write", fmt.Sprintf("%d bytes", len(data)), "a command that the state machine accepts: "+err.Error())
	}
	return nil
}
