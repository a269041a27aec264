// Package slots limits how many of the groups on a host do something expensive at the same time,
// such as writing a snapshot.
package slots
