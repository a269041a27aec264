package pipeline

import "io"

// Collector takes the entries of kind [codec.EntryRestore], the parts of a state that is restored
// through the log. The [Applier] calls it on its goroutine.
type Collector interface {
	// Collect takes the next of these entries and must not keep it. An error stops the node.
	Collect(e Entry) (Collected, error)
}

// Collected is the effect of one part.
type Collected struct {
	// State, set by the part that completes a state, opens it; the [Applier] closes it. That state
	// replaces the state machine's state at once. The sessions stay as they are.
	State func() (io.ReadCloser, error)
	// Refusal is the error for the caller that proposed the part, where the part has no effect.
	Refusal error
}
