// Package inflight lets the engine raise the number of frames that a consensus core keeps in flight
// to a peer, without adding to the public API of package consensus.
//
// A core's WindowFramesMax has two effects: it limits the frames in flight, and it spaces new
// frames so that they stay below that limit. The frames that a peer has missed were not spaced for
// it, so a distant peer needs a higher limit to catch up. A higher WindowFramesMax would also make
// new frames more frequent, and each of them costs every node a sync.
package inflight
