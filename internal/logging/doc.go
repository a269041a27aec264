// Package logging makes log records look the same in every slog handler. A plain JSON handler would
// show a role as a number, a log id as an object and a duration in nanoseconds.
//
// engine/logging.go lists the keys; a test in internal/lint checks all log calls against it.
package logging
