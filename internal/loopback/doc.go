// Package loopback chooses addresses for nodes on this machine before they listen there. No other
// process takes such an address, even while a node restarts, whereas any outgoing connection could
// take a port that the system had picked.
//
// It works with 127.0.0.1 alone. A test that needs another loopback address calls [Require].
package loopback
