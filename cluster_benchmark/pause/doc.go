// Package pause is a part of the benchmark suite and not for programs: it sleeps more precisely
// than the runtime, for open loops and for the delay between nodes.
package pause
