package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

func TestCloseCanBeRepeatedAfterAnOutage(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Second, time.Hour} {
		withClient(t, 0, func(f fixture) {
			f.answers <- nil
			f.wantEnd(f.begin(1), nil)
			f.closeErr = scriptedError(codes.Unavailable)
			for range 2 {
				began := time.Now()
				err := f.client.Close(within(f.T, timeout))
				took, want := time.Since(began), min(timeout, timeoutMax)
				if !errors.Is(err, context.DeadlineExceeded) || took != want {
					f.Errorf("Close returned %v after %v, want a missed deadline after %v", err, took, want)
				}
			}
			f.closeErr = nil
			if err := f.client.Close(f.Context()); err != nil || f.closed.Load() != 1 {
				f.Errorf("after the outage, the session is still open: %v", err)
			}
			for range 20 { // a select may choose either case
				if err := f.client.Close(within(f.T, 0)); err != nil {
					f.Fatalf("Close with nothing left to do: %v", err)
				}
			}
		})
	}
}

func TestConcurrentClosesKeepTheirDeadlines(t *testing.T) {
	withClient(t, 0, func(f fixture) {
		f.answers <- nil
		f.wantEnd(f.begin(1), nil)
		f.closeErr = scriptedError(codes.Unavailable)
		first := make(chan error)
		go func() { first <- f.client.Close(f.Context()) }()
		synctest.Wait()
		began := time.Now()
		if err := f.client.Close(within(f.T, time.Second)); err == nil || time.Since(began) != time.Second {
			f.Errorf("the second Close returned %v after %v, want an error after 1s", err, time.Since(began))
		}
		if <-first == nil {
			f.Error("the first Close hid an error")
		}
	})
}

// slowOpening is a ledger that opens a session at once, but takes a while to answer.
type slowOpening struct {
	pb.LedgerClient
	delay time.Duration
	open  atomic.Int64
}

func (s *slowOpening) OpenSession(ctx context.Context, _ *pb.OpenSessionRequest, _ ...grpc.CallOption) (*pb.OpenSessionResponse, error) {
	s.open.Add(1)
	if !sleep(ctx, s.delay) {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	return &pb.OpenSessionResponse{Session: 1}, nil
}

func (s *slowOpening) CloseSession(context.Context, *pb.CloseSessionRequest, ...grpc.CallOption) (*pb.CloseSessionResponse, error) {
	s.open.Add(-1)
	return &pb.CloseSessionResponse{}, nil
}

// leaveWhileOpening makes a transfer that times out before its session is open.
func leaveWhileOpening(t *testing.T, c *Client) {
	t.Helper()
	const timeout = 10 * time.Millisecond
	began := time.Now()
	_, err := c.Transfer(within(t, timeout), Transfer{To: 1, Amount: 1})
	took := time.Since(began)
	if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrUnknown) || took != timeout {
		t.Errorf("got %v after %v, want it unpaid after %v", err, took, timeout)
	}
}

func TestCallersThatLeaveWhileOpeningLeaveNoSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := &slowOpening{delay: timeoutMin / 2}
		c := New(ledger, Config{})
		for range 10 {
			leaveWhileOpening(t, c)
		}
		if err := c.Close(t.Context()); err != nil || ledger.open.Load() != 0 {
			t.Errorf("Close returned %v, and left %d sessions", err, ledger.open.Load())
		}
	})
}

func TestCloseWaitsForOnlyOneAttemptToOpen(t *testing.T) {
	for _, timeout := range []time.Duration{timeoutMin / 10, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := New(&slowOpening{delay: 24 * time.Hour}, Config{})
			leaveWhileOpening(t, c)
			began := time.Now()
			err := c.Close(within(t, timeout))
			if took, limit := time.Since(began), min(timeout, timeoutMin); err != nil || took > limit {
				t.Errorf("Close returned %v after %v, want nil within %v", err, took, limit)
			}
		})
	}
}
