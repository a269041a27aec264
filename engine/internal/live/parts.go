package live

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// partsInFlightMax limits the window of a [PartStream].
const partsInFlightMax = 32

// PartStream proposes the parts of something large in order, with several in flight, since each
// would otherwise cost a round trip. Its window grows while that does not delay the parts, so other
// writes don't wait behind a queue of them. The window for bulk writes is too wide for that: with a
// fixed 4 to 32 parts, other writes took two to eight times as long. After an error, later parts may have been appended.
type PartStream struct {
	srv *Server
	// flying has the parts without an outcome, oldest first.
	flying []chan partOutcome
	window int
	// shortest is the latency of the fastest part.
	shortest time.Duration
	// Done is the sum of the sizes of the parts that were applied.
	Done uint64
}

type partOutcome struct {
	size int
	took time.Duration
	err  error
}

// NewPartStream returns a stream that proposes on a leader.
func NewPartStream(srv *Server) *PartStream { return &PartStream{srv: srv, window: 1} }

// Propose submits a part, and returns once there is room for the next. size is what it adds to
// Done. The error is that of this part or an earlier one.
func (s *PartStream) Propose(ctx context.Context, p *pipeline.Proposal, size int) error {
	outcome, began := make(chan partOutcome, 1), time.Now()
	answer := func(_ contract.Result, err error) { outcome <- partOutcome{size, time.Since(began), err} }
	err := s.srv.SubmitAsync(ctx, p, answer, nil)
	if errors.Is(err, contract.ErrBusy) {
		// The queue has no memory for a copy, so wait with the data here.
		s.window = max(1, len(s.flying))
		answer(s.srv.SubmitTraced(ctx, p, nil))
	} else if err != nil {
		return err
	}
	s.flying = append(s.flying, outcome)
	for len(s.flying) >= s.window {
		if err := s.awaitOldest(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Flush returns once all parts are applied, or one has failed.
func (s *PartStream) Flush(ctx context.Context) error {
	for len(s.flying) > 0 {
		if err := s.awaitOldest(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *PartStream) awaitOldest(ctx context.Context) error {
	var oldest partOutcome
	select {
	case oldest = <-s.flying[0]:
	case <-ctx.Done():
		return pipeline.EndedWaiting(ctx, "a part to be applied")
	}
	if oldest.err != nil {
		return oldest.err
	}
	if s.Done == 0 || oldest.took < s.shortest {
		s.shortest = oldest.took
	}
	s.flying = s.flying[1:]
	s.Done += uint64(oldest.size)
	if oldest.took <= s.shortest+s.shortest/3 {
		s.window = min(s.window+1, partsInFlightMax)
	} else {
		s.window = max(s.window-1, 1)
	}
	return nil
}
