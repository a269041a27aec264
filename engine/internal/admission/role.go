package admission

import "time"

// Role says which writes a [Window] limits. All roles follow the same rules, with the parameters
// below.
type Role uint8

const (
	// Leader limits all entries between their append and their application.
	Leader Role = iota
	// Bulk limits the bulk proposals within a leader's window.
	Bulk
	// Forwarding limits the blocking calls that a follower has sent to its leader.
	Forwarding
	// Relay limits the batches that a follower has sent to its leader.
	Relay
	// Unlimited holds back and refuses nothing. It replaces the other roles if admission is off.
	Unlimited
)

// parameters are all that differs between roles.
type parameters struct {
	// sizeMin is the smallest size in bytes, and startSize that of a window without measurements.
	sizeMin, startSize int
	// forgetAfter is the time without work after which the window forgets its size and the
	// capacity.
	forgetAfter time.Duration
	// targets is how many target times a frame may take.
	targets time.Duration
	// probes lets a full window drain itself now and then, to measure its baseline latency.
	probes bool
	// heedsCancelAge lowers the target under overload, to fit the time after which callers give up.
	heedsCancelAge bool
}

var roles = [...]parameters{
	Leader: {sizeMin: bytesMin, startSize: startBytesMin, forgetAfter: forgetAfter, targets: 1, probes: true},

	// Earlier writes say nothing of what bulk writes cost, so these start small each time. Other
	// writes that fill the leader's window add its target to their latency. That window measures
	// the baseline latency.
	Bulk: {sizeMin: bytesMin, startSize: bytesMin, forgetAfter: time.Second, targets: 2},

	// A follower does not know how far away its leader is, so it starts with a window for a distant
	// one.
	Forwarding: {sizeMin: bytesMin, startSize: 4 << 20, forgetAfter: forgetAfter, targets: 1, probes: true},

	// A follower's baseline latency may be the queue of an overloaded leader. Canceled writes
	// show that, and must not crowd out those that still have a caller.
	Relay: {sizeMin: bytesMin, startSize: startBytesMin, forgetAfter: forgetAfter, targets: 1, probes: true, heedsCancelAge: true},

	// This window is never full. It still measures the times that the batch delay and pools need.
	Unlimited: {sizeMin: bytesMax, startSize: bytesMax, forgetAfter: forgetAfter, targets: 1},
}

func (w *Window) parameters() *parameters { return &roles[w.role] }
