package snapshots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// BeginRestore registers a call that restores a state through the log until [Group.EndRestore], and
// returns the leadership it is bound to. It is called in a round. Errors say why this node can't
// restore.
func (g *Group) BeginRestore(token Token) (codec.LeaderID, error) {
	switch {
	case g.member.Status().Role != consensus.Leader:
		return codec.LeaderID{}, g.member.RefuseAsNonLeader()
	case g.store == nil:
		return codec.LeaderID{}, fmt.Errorf("the state machine of node %d is %w", g.cfg.Node, pipeline.ErrNotSnapshotter)
	case g.onDisk && !g.adopts:
		return codec.LeaderID{}, fmt.Errorf("the state machine of node %d is %w", g.cfg.Node, pipeline.ErrNotAdopter)
	}
	g.restoring[token] = true
	return g.member.Status().Vote.Leader, nil
}

// TryRestore finds out whether the state machine can read the state that a call has proposed so
// far, before all nodes have to, and reports to done. It is called in a round; see
// [pipeline.Applier.Try] for the cost.
func (g *Group) TryRestore(token Token, done func(error)) {
	g.applier.Try(func() (io.ReadCloser, error) {
		r, err := g.collector.openParts(token)
		if err != nil {
			return nil, err
		}
		return &trialReader{r, g}, nil
	}, g.env.Run, g.keepOwn, done)
}

// trialReader reads a state for a test. It stops when the node closes.
type trialReader struct {
	io.ReadCloser
	g *Group
}

func (t *trialReader) Read(p []byte) (int, error) {
	if t.g.ending.Err() != nil {
		return 0, context.Cause(t.g.ending)
	}
	return t.ReadCloser.Read(p)
}

// openParts opens the parts collected so far, independently of the collector. It is called on the
// applier's goroutine.
func (c *collector) openParts(token Token) (io.ReadCloser, error) {
	open := c.open.Load()
	if open == nil || open.token != token {
		return nil, ErrRestoreGivenUp
	}
	if err := c.complete(open); err != nil {
		return nil, err
	}
	f, err := c.fs.OpenFile(filepath.Join(c.dir, SpoolName), os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	return &fileReader{io.NewSectionReader(f, 0, int64(open.size)), f.Close}, nil
}

type fileReader struct {
	io.Reader
	close func() error
}

func (r *fileReader) Close() error { return r.close() }

// ownName is the file with the state machine's own state while it tries another one. The store
// deletes a leftover file at startup.
const ownName = "own.TEMP"

// keepOwn saves the state machine's own state, and returns a function that reads it back, once.
func (g *Group) keepOwn(source contract.SnapshotSource) (own func() (io.ReadCloser, error), err error) {
	size := int64(0)
	if open := g.collector.open.Load(); open != nil {
		size = int64(open.size) // the best guess: its own state is often about as large
	}
	f, err := g.store.Spool(ownName, size)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("node %d: %w", g.cfg.Node, err), source.Close())
	}
	at := g.applier.Applied()
	var written atomic.Int64
	out := &endingWriter{ctx: g.ending, w: io.NewOffsetWriter(f, 0), written: &written}
	err = g.states.Write(source, at, out)
	// The source may have ignored a failed write, so the writer's own error comes first.
	err = cmp.Or(out.err, err)
	err = errors.Join(err, pipeline.Guard("Close", at, at, source.Close))
	if err == nil {
		err = f.Complete()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("node %d: %w", g.cfg.Node, err), f.Close())
	}
	return func() (io.ReadCloser, error) {
		return &fileReader{io.NewSectionReader(f, 0, written.Load()), f.Close}, nil
	}, nil
}

// EndRestore ends the registration. An incomplete state is abandoned. It is called in a round.
func (g *Group) EndRestore(token Token) { delete(g.restoring, token) }

// restoreRound abandons a state of this node's leadership whose call has ended.
func (g *Group) restoreRound() {
	if g.collector == nil {
		return
	}
	open := g.collector.open.Load()
	if open == nil || g.dropping || g.restoring[open.token] {
		return
	}
	// The state of another leadership needs no entry: it is abandoned when that leadership ends.
	if !g.member.LeadsUnder(codec.Vote{Leader: open.leader, Committed: true}) {
		return
	}
	// No node can take a snapshot while the state is open, so end it on all of them.
	drop := Entry{Step: StepDrop, Token: open.token}
	err := g.member.Propose(&pipeline.Proposal{Data: drop.Append(nil), Kind: codec.EntryRestore, IfLeader: open.leader},
		func(contract.Result, error) { g.env.Post(func() { g.dropping = false }) })
	g.dropping = err == nil
}

// collects reports whether a state is being collected at the last entry given to the state machine,
// so that no snapshot can be taken.
func (g *Group) collects() bool {
	open := g.collector.open.Load()
	if open == nil {
		return false
	}
	at, ok := g.member.Core().LogIDAt(g.member.Given())
	return ok && at.Leader == open.leader
}
