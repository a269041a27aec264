package main

import (
	"errors"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// forwardTimeout is about how long etcd's server waits for a proposal. The library does not say
// when one is lost on its way.
const forwardTimeout = 7 * time.Second

// errLost ends the wait for a proposal that may not have reached the leader's log.
var errLost = errors.New("the proposal did not come back from the leader")

// requestID identifies a proposal in the log. etcd's server puts an ID into each entry; here the
// identity of the first write serves, which saves the library those bytes and a copy.
type requestID [safety.IdentityBytes]byte

// forwarded has the proposals of a node that may not lead. As in etcd's server, a write is answered
// when this node applies it.
//
// Owner: the driver.
type forwarded struct {
	waiting map[requestID]request
	// current is the proposal whose entries are being applied. A leader appends them together.
	current proposed
	results []contract.Result
}

type request struct {
	proposed
	since time.Time
}

// forward passes each batch to raft as one message, which a follower sends to its leader.
func (n *node) forward() {
	for _, b := range n.batches {
		w := n.encode(b, 0)
		var id requestID
		copy(id[:], n.props[0].Data)
		err := n.raw.Step(proposal(n.id, n.props))
		n.props = make([]entry, 0, len(n.props)) // a follower's message keeps the old ones
		if err != nil {
			b.Fail(err)
			continue
		}
		n.forwarded.waiting[id] = request{w, time.Now()}
	}
}

// answer answers the proposal that an applied entry completes.
func (f *forwarded) answer(term, index uint64, data []byte) {
	if f.current.batch != nil && f.current.term != term {
		f.loseCurrent(errOverwritten)
	}
	if f.current.batch == nil {
		var id requestID
		copy(id[:], data)
		r, own := f.waiting[id]
		if !own {
			return
		}
		delete(f.waiting, id)
		f.current = r.proposed
		f.current.term = term
	}
	f.results = append(f.results, contract.Result{LogID: peers.LogID(term, index)})
	if len(f.results) == f.current.entries {
		f.current.batch.Answer(f.results)
		f.current, f.results = proposed{}, f.results[:0]
	}
}

func (f *forwarded) loseCurrent(err error) {
	if f.current.batch != nil {
		f.current.batch.Lose(codec.LogID{}, err)
	}
	f.current, f.results = proposed{}, f.results[:0]
}

// lose gives up the proposals that have waited for at least this long. Their outcome is unknown.
func (f *forwarded) lose(age time.Duration, err error) {
	for id, r := range f.waiting {
		if time.Since(r.since) >= age {
			r.batch.Lose(codec.LogID{}, err)
			delete(f.waiting, id)
		}
	}
}
