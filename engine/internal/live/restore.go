package live

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/cause"
	"github.com/millrace/millrace/pipeline"
)

// restorePartBytes is how much of a state goes into one entry. It is small enough that other
// proposals wait only briefly.
const restorePartBytes = 512 << 10

// Restore passes a state through the log of a leader, and returns the entry at which it takes effect.
func (srv *Server) Restore(ctx context.Context, state io.Reader) (codec.LogID, error) {
	token, leader, err := srv.beginRestore(ctx)
	if err != nil {
		return codec.LogID{}, err
	}
	// The loop discards an incomplete state once this call has ended.
	defer srv.Box.RunInRound(func() { srv.loop.Snapshots.EndRestore(token) })
	parts := snapshots.NewParts(token)
	if err := srv.proposeState(ctx, state, parts, leader); err != nil {
		return codec.LogID{}, err
	}
	if err := srv.tryRestore(ctx, token); err != nil {
		return codec.LogID{}, restoreFailed(parts.Size(), err)
	}
	result, err := srv.SubmitTraced(ctx, &pipeline.Proposal{Data: parts.End(), Kind: codec.EntryRestore, IfLeader: leader}, nil)
	return result.LogID, err
}

// proposeState passes a state through the log, up to its last entry. It has too many parts to
// trace.
func (srv *Server) proposeState(ctx context.Context, state io.Reader, parts *snapshots.Parts, leader codec.LeaderID) error {
	// After a failure, this withdraws the parts that still wait.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// As bulk writes, the parts come after every earlier write. Otherwise queued bulk writes would
	// land on top of the restored state.
	bulk := func(data []byte) *pipeline.Proposal {
		return &pipeline.Proposal{Data: data, Kind: codec.EntryRestore, IfLeader: leader, Bulk: true}
	}
	if _, err := srv.SubmitTraced(ctx, bulk(parts.Begin()), nil); err != nil {
		return restoreFailed(0, err)
	}
	stream := NewPartStream(srv)
	buf := make([]byte, min(restorePartBytes, srv.Config.ProposalBytesMax-snapshots.PartOverhead))
	for {
		n, readErr := fill(state, buf)
		var err error
		if n > 0 {
			err = stream.Propose(ctx, bulk(parts.Next(buf[:n])), n)
		}
		if err == nil && readErr == io.EOF {
			err = stream.Flush(ctx)
		}
		switch {
		case err != nil:
			return restoreFailed(stream.Done, err)
		case readErr == io.EOF:
			return nil
		case readErr != nil:
			return restoreFailed(parts.Size(), fmt.Errorf("reading the state: %w", readErr))
		}
	}
}

// tryRestore returns the error of this node's state machine when it reads the transferred state.
func (srv *Server) tryRestore(ctx context.Context, token snapshots.Token) error {
	reply := make(chan error, 1)
	refusal, err := srv.Await(ctx, "the state to be validated", reply, func() bool {
		return srv.Box.RunInRound(func() { srv.loop.Snapshots.TryRestore(token, func(err error) { reply <- err }) })
	})
	if _, ok := errors.AsType[*contract.StateMachineError](refusal); ok {
		refusal = fmt.Errorf("the state machine rejects it: %w", refusal)
	}
	return cmp.Or(AsNotDone(err), refusal)
}

// fill reads until b is full or the source returns an error, which it returns unchanged. Unlike
// io.ReadFull, it keeps io.ErrUnexpectedEOF, by which a source reports that it was cut off, apart
// from io.EOF.
func fill(from io.Reader, b []byte) (n int, err error) {
	for empty := 0; n < len(b) && err == nil; {
		var read int
		read, err = from.Read(b[n:])
		n += read
		if read > 0 {
			empty = 0
		} else {
			empty++
		}
		if empty == emptyReadsMax && err == nil {
			err = io.ErrNoProgress
		}
	}
	return n, err
}

// emptyReadsMax is how many consecutive reads may return neither a byte nor an error before [fill]
// gives up, as in package bufio.
const emptyReadsMax = 100

// restoreFailed returns the error of a restore whose last part was not proposed. The outcome of its
// other parts doesn't matter.
func restoreFailed(at uint64, err error) error {
	if unknown, ok := errors.AsType[*contract.UnknownError](err); ok {
		err = unknown.Cause
	}
	if errors.Is(err, snapshots.ErrRestoreGivenUp) {
		return fmt.Errorf("after byte %d: %w", at, err)
	}
	return cause.Errorf("%w after byte %d: %w", snapshots.ErrRestoreGivenUp, at, err)
}

// beginRestore returns a new token, and the leadership under which the state is proposed.
func (srv *Server) beginRestore(ctx context.Context) (token snapshots.Token, leader codec.LeaderID, err error) {
	type answer struct {
		leader codec.LeaderID
		err    error
	}
	rand.Read(token[:])
	reply := make(chan answer, 1)
	if srv.Config.ProposalBytesMax < snapshots.EndSize {
		return token, leader, fmt.Errorf("ProposalBytesMax is %d, want at least %d: %w",
			srv.Config.ProposalBytesMax, snapshots.EndSize, codec.ErrTooLarge)
	}
	got, err := srv.Await(ctx, "the restore to begin", reply, func() bool {
		return srv.Box.RunInRound(func() {
			leader, err := srv.loop.Snapshots.BeginRestore(token)
			reply <- answer{leader, err}
		})
	})
	if err != nil {
		return token, leader, AsNotDone(err)
	}
	return token, got.leader, got.err
}
