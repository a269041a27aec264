package engine

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/engine/internal/fault"
)

// ProposalChecker is a [StateMachine] that can refuse a command before it is proposed. Apply can't:
// its error stops every node. Implement it if Apply would misread some commands, such as those that
// bypass an adapter which adds a header.
type ProposalChecker interface {
	StateMachine
	// CheckBeforeProposal returns an error if a command must not be written. The write call then
	// returns an [ArgumentError] with that text, and has no effect. The method runs on the caller's
	// node and goroutine, at the same time as Apply, and perhaps several times for one command. It
	// gets a copy of the data. A type that wraps a ProposalChecker must forward it.
	CheckBeforeProposal(data []byte) error
}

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
