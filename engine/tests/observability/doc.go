// Package observability is not for programs: it tests events, health, logs, metrics and traces of
// real nodes.
package observability
