//go:build invariants

package replica

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

func TestInvariantsFindCountsThatAreOffByOne(t *testing.T) {
	wantBroken(t, "open proposals have 9 bytes", func(r *Replica) {
		r.proposals.open, r.proposals.bytes = []proposal{{meta: codec.FrameMeta{Size: 9}}}, 10
	})
	wantBroken(t, "forwarded proposals have 9 bytes", func(r *Replica) {
		r.forwarding.addSent(dispatch{number: 1}, []*Forward{{cost: 9}})
		r.upstream.bytes++
	})
	wantBroken(t, "of peers have 9 bytes", func(r *Replica) { r.serving.byPeer[2], r.serving.bytes = 9, 10 })
	wantBroken(t, "1 reads are open", func(r *Replica) {
		r.reads.add(Read{})
		r.reads.open++
	})
}
