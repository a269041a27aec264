// Command embed is one node of a replicated key-value store, of which the README of the repository
// shows an excerpt.
//
//	embed -id 1 <---- TCP, loopback ----> embed -id 2, embed -id 3
//	embed-data/1                          embed-data/2  embed-data/3
//
// Each node writes one value and reads it back. Everything is in main.go: the state machine first,
// then the node. A test starts the three nodes twice, the second time without the data of one, and
// compares the program with the README.
package main
