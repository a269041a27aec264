// Package event has the reports of a node's parts, and passes them on:
//
//	replica, peers ---> Notice ---> package live ---> log lines
//	                                     |
//	                                     '---> Hub ---> Streams, one for each reader
//
// notice.go lets code without a logger write a line. event.go has the hub: a slow reader loses
// events, the minor ones first, and delays nobody.
package event
