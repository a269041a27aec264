// Package host lets the members of several groups share one log, one transport and a few
// goroutines.
//
//	group 1 --- Log, Transport ---+
//	group 2 --- Log, Transport ---+--- pipeline.Log         one writer, one sync for all
//	group n --- Log, Transport ---+--- pipeline.Transport   one set of connections
//
// A member sees an ordinary log and an ordinary transport. Closing them ends only its own part.
//
// [Workers] run the rounds of all members. What a member sends in a round goes to its worker's
// [Outbox] first.
//
// Start with transport.go; log.go is the same for the log, and removes groups from it. Then
// workers.go, yield.go, turn.go, timers.go, outbox.go. limits.go has the limits for the queues of
// all groups.
package host
