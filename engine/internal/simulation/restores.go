package simulation

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/pipeline"
)

// restoration is a state that an administrator restores through the log, part by part.
type restoration struct {
	a     *admin
	n     *node
	life  int
	rng   *rand.Rand
	token snapshots.Token
	under codec.LeaderID
	parts *snapshots.Parts
	hash  uint64
	rest  []byte
}

// restore restores a state at a leader. Sometimes it starts two, of which the later one ends the
// other.
func (a *admin) restore(r *rand.Rand) {
	l := a.leader(r)
	if l == nil || l.witness {
		return
	}
	for range 1 + r.IntN(3)/2 {
		a.bringIn(l, r)
	}
}

func (a *admin) bringIn(l *node, r *rand.Rand) {
	x := &restoration{a: a, n: l, life: l.life, rng: r, hash: r.Uint64() | 1}
	binary.LittleEndian.PutUint64(x.token[:], x.hash)
	x.parts, x.rest = snapshots.NewParts(x.token), (&source{hash: x.hash}).bytes()
	x.inRound(func() {
		var err error
		if x.under, err = l.snaps.BeginRestore(x.token); err == nil {
			x.propose(x.parts.Begin())
		}
	})
}

func (x *restoration) inRound(fn func()) {
	if x.life == x.n.life && x.n.up {
		x.n.snaps.rounds = append(x.n.snaps.rounds, fn)
		x.n.wake()
	}
}

// leave ends the restore, complete or not.
func (x *restoration) leave() { x.inRound(func() { x.n.snaps.EndRestore(x.token) }) }

func (x *restoration) propose(data []byte) {
	err := x.n.intake.SubmitAsync(context.Background(), &pipeline.Proposal{Data: data, Kind: codec.EntryRestore, IfLeader: x.under}, x.answered)
	if err != nil {
		x.leave()
		return
	}
	x.n.wake()
}

func (x *restoration) answered(_ contract.Result, err error) {
	s := x.a.s
	if err != nil || x.rng.IntN(50) == 0 {
		x.leave()
		return
	}
	s.after(exponential(x.rng, s.shape.delay), func() {
		switch n := min(len(x.rest), 1+x.rng.IntN(600)); {
		case x.life != x.n.life || !x.n.up:
		case n > 0:
			data := x.parts.Next(x.rest[:n])
			x.rest = x.rest[n:]
			x.propose(data)
		default:
			x.end()
		}
	})
}

func (x *restoration) end() {
	s := x.a.s
	x.a.restores[x.hash] = true
	p := &pipeline.Proposal{Data: x.parts.End(), Kind: codec.EntryRestore, IfLeader: x.under}
	err := x.n.intake.SubmitAsync(context.Background(), p, func(r contract.Result, err error) {
		if errors.Is(err, snapshots.ErrRestoreMismatch) {
			s.violate("node %d refuses a complete state: %v", x.n.id, err)
		}
		if err == nil {
			s.faults.count(ClassRestore)
			s.check.answered(x.n, r.LogID, true)
			if want := (effect{r.LogID.Index, x.hash}); s.check.historyOf(x.n).stateAt(r.LogID.Index) != want {
				s.violate("node %d says that a state replaced the one at %v, but it did not", x.n.id, r.LogID)
			}
		}
		x.leave()
	})

	if err != nil {
		x.leave()
		return
	}
	x.n.wake()
}
