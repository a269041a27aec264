// Package clock is the time of a node: Go's clock, corrected by how long the machine was asleep,
// where the system says so. Timeouts and leases of package consensus count in it.
package clock
