// Package quorums counts quorums by their definition, so that the checks of the simulator and the
// search don't depend on how the core counts.
package quorums
