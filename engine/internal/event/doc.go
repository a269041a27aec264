// Package event has the reports of a node's parts, and passes them on:
//
//	replica, snapshots ---> Notice ---> package engine ---> log lines
//	                                         |
//	                                         '---> Hub ---> Streams, one for each reader
//
// notice.go declares what can be reported. Package engine decides what a notice means to an
// operator and to a program. event.go has the hub: a slow reader loses events, the minor ones
// first, and delays nobody.
package event
