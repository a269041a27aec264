// Package offline reads the data of nodes that are not running, and makes the data directories of
// new ones.
//
//	stopped node --- overlay --- Files --- Member, one a group ---+
//	                                                              +--- Target --- new node
//	export, or a state from a reader -----------------------------+
//
// Nothing that belongs to a stopped node is changed: the code that opens and repairs its log writes
// to an overlay in memory. A new node exists once all of it is durable; until then, its directory
// is rejected.
//
// stopped.go opens and interprets the data, and overlay.go is the file system for that. make.go
// makes a node, and copy.go fills one with the data of a stopped node. import.go fills one with
// exports, and begin.go with states from readers. unfinished.go deletes the files of an interrupted
// attempt. renumber.go gives a single import the group number of a lone node. reread.go lets a
// failed call be repeated with the same reader.
package offline
