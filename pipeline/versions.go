package pipeline

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/fault"
)

// Versions is a range of versions of a state machine's rules.
type Versions struct{ Oldest, Newest codec.RuleVersion }

// VersionsOf returns those that a state machine has. Without any, as on a witness, it returns zero.
func VersionsOf(sm StateMachine) Versions {
	switch sm := sm.(type) {
	case nil:
		return Versions{}
	case contract.Versioned:
		oldest, newest := sm.RuleVersions()
		return Versions{oldest, newest}
	}
	return Versions{1, 1}
}

// Validate returns a [contract.ConfigError] unless v, the versions of a state machine, is a range.
func (v Versions) Validate(sm StateMachine) error {
	if sm != nil && (v.Oldest == 0 || v.Oldest > v.Newest) {
		got := fmt.Sprintf("%T, whose RuleVersions returns %d and %d", sm, v.Oldest, v.Newest)
		return fault.Config("StateMachine", got, "an oldest version from 1 up to the newest")
	}
	return nil
}

// Check returns a [contract.RuleVersionError] if a node lacks a version. Zero Versions lack none.
func (v Versions) Check(node codec.NodeID, required codec.RuleVersion) error {
	if v == (Versions{}) || (v.Oldest <= required && required <= v.Newest) {
		return nil
	}
	return &contract.RuleVersionError{Node: node, Oldest: v.Oldest, Newest: v.Newest, Required: required}
}
