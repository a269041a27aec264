package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/engine"
)

// group is this node's member of one Raft group.
type group struct {
	raft  *engine.Raft
	store *store
	pool  *engine.SessionPool

	complete bool // all nodes can read complete requests
}

func newRequest(resp3 bool, calls [][]string) *request {
	return &request{now: time.Now().UnixMilli(), seed: rand.Uint64(), resp3: resp3, calls: calls}
}

// errUnchanged means that a request had no effect, although its cause may not say so.
var errUnchanged = errors.New("nothing was changed")

// do executes a request and returns its answers. Reads don't need the log: once this node has
// applied everything that was committed before, its own state has the answer.
func (g *group) do(ctx context.Context, r *request, writes bool) ([]byte, error) {
	if writes {
		return g.write(ctx, r)
	}
	if _, err := g.raft.EnsureLinearizable(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", errUnchanged, err)
	}
	answers, decided, err := g.store.read(r)
	if err != nil || decided {
		return answers, err
	}
	return g.write(ctx, r)
}

// write sends a request to the group's leader as the only command of a session: if the answer is
// lost, because the leader has failed for example, the session finds out whether it took effect.
// This node executes it, too, so the answer is here even if it is too large for the session or for
// a message.
func (g *group) write(ctx context.Context, r *request) ([]byte, error) {
	r.complete = g.complete
	own := make(chan []byte, 1)
	g.store.awaited.Store(r.seed, own)
	defer g.store.awaited.Delete(r.seed)
	result, err := g.pool.Do(ctx, r.encode())
	if err != nil && engine.FateOf(err) == engine.FateDone {
		select {
		case answers := <-own:
			return answers, nil
		case <-ctx.Done():
		}
	}
	return result.Data, err
}

// errorText returns the answer for a request that failed. Clients such as go-redis repeat a command
// after TRYAGAIN by themselves, so that is only for those without effect.
func errorText(err error) string {
	switch {
	case engine.ClassOf(err) == engine.ClassRefused:
		return "ERR " + err.Error()
	case errors.Is(err, errUnchanged) || engine.FateOf(err) == engine.FateNotDone:
		return tryAgain + err.Error()
	case engine.FateOf(err) == engine.FateDone:
		return fmt.Sprintf("UNKNOWN the command has taken effect, but its answer is lost: %v", err)
	}
	return fmt.Sprintf("UNKNOWN the command may or may not have taken effect: %v", err)
}
