package pipeline

import (
	"fmt"

	"github.com/millrace/millrace/codec"
)

// Versioned is a [StateMachine] that has had several versions of its rules.
type Versioned interface {
	StateMachine
	// RuleVersions returns the oldest and the newest version that Apply and Tick implement. It is
	// called before any other method, and must always return the same.
	RuleVersions() (oldest, newest codec.RuleVersion)
}

// Versions is a range of versions of a state machine's rules.
type Versions struct{ Oldest, Newest codec.RuleVersion }

// VersionsOf returns those that a state machine has. Without any, as on a witness, it returns zero.
func VersionsOf(sm StateMachine) Versions {
	switch sm := sm.(type) {
	case nil:
		return Versions{}
	case Versioned:
		oldest, newest := sm.RuleVersions()
		return Versions{oldest, newest}
	}
	return Versions{1, 1}
}

// Check returns a [RuleVersionError] if a node lacks a version. Zero Versions lack none.
func (v Versions) Check(node codec.NodeID, required codec.RuleVersion) error {
	if v == (Versions{}) || (v.Oldest <= required && required <= v.Newest) {
		return nil
	}
	return &RuleVersionError{Node: node, Oldest: v.Oldest, Newest: v.Newest, Required: required}
}

// RuleVersionError says that a state machine lacks the version of its data or its group.
type RuleVersionError struct {
	Node                     codec.NodeID
	Oldest, Newest, Required codec.RuleVersion
}

// Error names the versions and what to do.
func (e *RuleVersionError) Error() string {
	return fmt.Sprintf("the state machine of node %d has versions %d to %d of its rules, but its data needs version %d; "+
		"run a program that has it", e.Node, e.Oldest, e.Newest, e.Required)
}
