// Package writes is not for programs: it tests writes, reads and sessions on real nodes, and the
// outcome of calls that fail.
package writes
