// Package leaks fails tests that leave goroutines behind, but gives goroutines time to end. goleak
// alone waits less than half a second, which is too short on a busy machine.
package leaks
