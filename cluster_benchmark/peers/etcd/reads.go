package main

import (
	"context"
	"encoding/binary"
	"sync/atomic"

	"go.etcd.io/raft/v3"

	"github.com/millrace/millrace/codec"
)

// Limits on outstanding ReadIndex requests. In memory, a limit of one lets more reads share the
// next request. With a WAL each response waits for syncs, and a limit of one would make a new read
// wait for those of two requests.
const (
	questionsInMemory = 1
	questionsDurable  = 8
)

// round is one ReadIndex request, shared by all reads waiting when the driver sends it.
//
// Owner: the driver, except for wanted, and for err once done is closed.
type round struct {
	wanted atomic.Bool   // a read is waiting
	done   chan struct{} // closed once index is applied or err is set
	err    error

	number    uint64 // request ID, which the library returns with the index
	confirmed bool
	index     uint64 // valid if confirmed
}

func newRound() *round { return &round{done: make(chan struct{})} }

// question returns the round's number in the library's format.
func (r *round) question() []byte { return binary.LittleEndian.AppendUint64(nil, r.number) }

func (r *round) end(err error) {
	r.err = err
	close(r.done)
}

// reads holds the open round and the outstanding ones.
type reads struct {
	open atomic.Pointer[round] // new reads join this round

	// Owner: the driver.
	asked  []*round // in number order
	most   int      // limit on len(asked)
	number uint64   // of the newest round
}

// Read implements [load.Reader]. The result includes every write acknowledged before the call.
func (n *node) Read(ctx context.Context) (codec.Index, error) {
	r := n.join()
	select {
	case <-r.done:
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	if r.err != nil {
		return 0, r.err
	}
	return n.Last(), nil
}

// join returns the next round to be sent, and wakes the driver if this is its first read.
func (n *node) join() *round {
	r := n.reads.open.Load()
	if !r.wanted.Load() && r.wanted.CompareAndSwap(false, true) {
		n.poke()
	}
	return r
}

// ask sends one ReadIndex request for all waiting reads. Later reads join the next round.
func (n *node) ask() {
	if len(n.reads.asked) == n.reads.most || !n.reads.open.Load().wanted.Load() {
		return
	}
	r := n.reads.open.Swap(newRound())
	if n.raw.BasicStatus().RaftState != raft.StateLeader {
		r.end(errNotLeading)
		return
	}
	n.reads.number++
	r.number = n.reads.number
	n.reads.asked = append(n.reads.asked, r)
	n.raw.ReadIndex(r.question())
}

// confirm records the read indexes that the library returned. It ignores those for rounds that
// ended with an earlier leadership.
func (n *node) confirm(states []raft.ReadState) {
	for _, s := range states {
		number := binary.LittleEndian.Uint64(s.RequestCtx)
		for _, r := range n.reads.asked {
			if r.number == number {
				r.confirmed, r.index = true, s.Index
			}
		}
	}
}

// answerReads ends the rounds whose index is applied. If the node lost leadership, it also fails
// the unconfirmed ones, which will never get an index.
func (n *node) answerReads() {
	left := n.reads.asked[:0]
	for _, r := range n.reads.asked {
		switch {
		case r.confirmed && r.index <= n.applied.Load():
			r.end(nil)
		case !r.confirmed && !n.leading.Load():
			r.end(errNotLeading)
		default:
			left = append(left, r)
		}
	}
	clear(n.reads.asked[len(left):])
	n.reads.asked = left
	if len(left) < n.reads.most && n.reads.open.Load().wanted.Load() {
		n.poke() // there is room for another request
	}
}

// endReads fails all waiting and future reads.
func (n *node) endReads(err error) {
	last := newRound()
	last.end(err)
	n.reads.open.Swap(last).end(err)
	for _, r := range n.reads.asked {
		r.end(err)
	}
}
