// Package calls bounds the number of a node's blocking calls, for engine.Config.CallsMax.
//
// The node's queues are bounded in bytes and time, so they can hold a second's worth of goroutines.
// Once the processors are the bottleneck, the stacks, timers and lock contention of those
// goroutines leave no time for the writes. A [Limit] refuses a call before it costs any of that.
package calls
