// Package builtin has the suite's own workload profiles.
//
// Only a package in their folder can embed the files, and programs can import that one. So it
// exports nothing and registers them here, as time/tzdata does. Import it for that effect:
//
//	import _ "github.com/millrace/millrace/profiles"
package builtin
