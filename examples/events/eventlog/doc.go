// Package eventlog is the state machine of examples/events, and not for programs to import: copy
// what you need. It is a package so that the benchmark suite can measure it.
//
// The log numbers its events from 1, without gaps, and removes them once they are older than its
// retention. It has two kinds of keys in a [pebblestate.Store]:
//
//	"e" + number   the event's time and data
//	"h"            the head: the first number, the next number, and the retention
//
// The retention is set by a command, not by a flag, since nodes with different values would reach
// different states.
//
// log.go has the commands and their effects, follow.go the consumers.
package eventlog
