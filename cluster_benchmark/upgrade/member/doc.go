// Command member is the node in tests of upgrades: that of package cluster_benchmark/member, with
// the engine of the commit in which it is built.
//
//	member CONFIG
//
// CONFIG is a [Setup] as JSON. The node closes when its standard input ends.
package main
