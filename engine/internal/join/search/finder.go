package search

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/join"
)

// Finder finds the members of a cluster that have all moved at once, as when their pods were
// replaced. The membership then has only old addresses, so a member without a leader asks at those
// in [Config].Join which nodes are there. The transport remembers the answers.
type Finder struct {
	Self    codec.NodeID
	Entries []string      // Config.Join
	Literal bool          // names in Entries are not looked up
	After   time.Duration // how long there must be no leader
	Needed  func() bool   // whether a member has no leader
	Ask     Ask
	Address func() string // of this node
	Log     *slog.Logger

	found    map[codec.NodeID]string // as logged
	unlisted int                     // how often no entry led to this node; below 0 once that is settled

	cancel context.CancelFunc
	done   chan struct{}
}

// Start begins to look whenever that is needed. A nil finder does nothing.
func (f *Finder) Start() {
	if f != nil {
		ctx, cancel := context.WithCancel(context.Background())
		f.cancel, f.done = cancel, make(chan struct{})
		// Goroutine: looks for members that have moved while there is no leader; ended by Stop.
		go f.run(ctx)
	}
}

// Stop ends that.
func (f *Finder) Stop() {
	if f != nil && f.cancel != nil {
		f.cancel()
		<-f.done
	}
}

// run asks while there is no leader, at first as soon as there should be one.
func (f *Finder) run(ctx context.Context) {
	defer close(f.done)
	first := f.After
	pause := first
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		needed := f.Needed()
		if needed || f.unlisted >= 0 {
			f.look(ctx, needed)
		}
		if needed {
			pause = min(2*pause, 16*first)
		} else {
			pause = first
		}
		timer.Reset(pause)
	}
}

// unlistedMax is how often no entry may lead to this node until that is logged: a name may be
// published late, or stand for several nodes.
const unlistedMax = 15

// look asks which nodes are there, and whether this one is.
func (f *Finder) look(ctx context.Context, needed bool) {
	request := (&join.Message{Member: new(join.Member)}).Encode()
	found := map[codec.NodeID]string{}
	var mu sync.Mutex // guards found while the requests run
	eachAddress(lookUp(ctx, f.Entries, f.Literal), func(address string) {
		from, _, err := f.Ask(ctx, address, request)
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		found[from.From] = from.Address
	})
	if ctx.Err() != nil {
		return
	}
	if _, listed := found[f.Self]; listed {
		f.unlisted = -1
	} else if f.unlisted >= 0 {
		f.unlisted++
	}
	if f.unlisted == unlistedMax {
		f.unlisted = -1
		f.Log.Warn("no address in Config.Join leads to this node: add its address there on all nodes; otherwise the listed nodes form a second cluster if "+
			"all of them lose their disks", "address", f.Address())
	}
	delete(found, f.Self)
	if needed && len(found) > 0 && !maps.Equal(f.found, found) {
		f.found = found
		f.Log.Info("no leader is known, but nodes answer at the addresses in Config.Join: "+
			"if none is found soon, check that they can reach this node at its address", "nodes", len(found), "address", f.Address())
	}
}
