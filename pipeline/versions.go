package pipeline

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Versions is a range of versions of a state machine's rules.
type Versions struct{ Oldest, Newest codec.RuleVersion }

// VersionsOf returns those that a state machine has. Without any, as on a witness, it returns zero.
func VersionsOf(sm contract.StateMachine) Versions {
	switch sm := sm.(type) {
	case nil:
		return Versions{}
	case contract.Versioned:
		oldest, newest := sm.RuleVersions()
		return Versions{oldest, newest}
	}
	return Versions{1, 1}
}

// Check returns a [contract.RuleVersionError] if a node lacks a version. Zero Versions lack none.
func (v Versions) Check(node codec.NodeID, required codec.RuleVersion) error {
	if v == (Versions{}) || (v.Oldest <= required && required <= v.Newest) {
		return nil
	}
	return &contract.RuleVersionError{Node: node, Oldest: v.Oldest, Newest: v.Newest, Required: required}
}
