package main

import _ "unsafe" // for go:linkname

// forwardingQueueLength is the length of the message queues if followers forward writes. A
// forwarded write can cost the leader five incoming messages: the proposal, and both followers'
// answers to its append and its commit. This length covers 2,048 clients on three nodes.
const forwardingQueueLength = 8192

// These are the library's copies of its settings ReceiveQueueLength and SendQueueLength. Its users
// set them in dragonboat-soft-settings.json. The library reads that file from the working directory
// before main starts, which is before this program knows its scenario.
var (
	//go:linkname receiveQueueLength github.com/lni/dragonboat/v4.receiveQueueLen
	receiveQueueLength uint64
	//go:linkname sendQueueLength github.com/lni/dragonboat/v4/internal/transport.sendQueueLen
	sendQueueLength uint64
)

// lengthenQueues makes room for forwarded writes. Call it before the process starts a replica.
func lengthenQueues() {
	receiveQueueLength = max(receiveQueueLength, forwardingQueueLength)
	sendQueueLength = max(sendQueueLength, forwardingQueueLength)
}
