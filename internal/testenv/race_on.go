//go:build race

package testenv

// atOnce is lower under the race detector, which makes tests compute ten times as long. A dozen of
// them on two processors starve each other's nodes for longer than an election timeout.
const atOnce = 4
