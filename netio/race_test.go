//go:build race

package netio

// raceEnabled is set because sync.Pool drops values at random under the race detector, so
// allocations can't be counted.
const raceEnabled = true
