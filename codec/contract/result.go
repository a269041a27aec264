package contract

import (
	"fmt"

	"github.com/millrace/millrace/codec"
)

// Result is the result of a proposal.
type Result struct {
	// LogID is the entry's position in the log.
	LogID codec.LogID
	// Data is the state machine's answer, nil if it gave none.
	Data []byte
}

// Comparison selects what nodes compare to detect state machines that differ; see Config.Compare.
type Comparison uint8

// String returns the comparison's name.
func (c Comparison) String() string {
	switch c {
	case CompareOff:
		return "off"
	case CompareDefault, CompareResults:
		return "results"
	case CompareDigests:
		return "digests"
	}
	return fmt.Sprintf("Comparison(%d)", uint8(c))
}

// The comparisons. Records store the numbers of CompareResults and CompareDigests.
const (
	// CompareDefault is the zero value of Config.Compare. It compares results, but unlike
	// CompareResults it lets them vary by design.
	CompareDefault Comparison = iota
	// Package engine documents these three.
	CompareResults
	CompareDigests
	CompareOff
	// CompareAsRecorded is not for programs. An offline replay compares whatever was recorded.
	CompareAsRecorded
)
