// Package node starts and closes a member of a group, which package replica implements, and has
// what lies between it and the goroutines around it.
//
// start.go and close.go have the ordered steps of a [Life], with the reason for each order. Package
// engine and the simulator both take these steps; each supplies a [Driver]. While the member runs:
//
//	transport, log, applier, callers ---> Mailbox ---> round of the member
//	                                         |             ^
//	                                        call           |
//	                                         '--> Runner --'   or the workers of package host
//
// mailbox.go has what waits for the next round, and runner.go is the goroutine of a member that
// shares none with others. stages.go measures how long writes take on their way through the member.
package node
