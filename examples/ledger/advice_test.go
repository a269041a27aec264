package main

import (
	"context"
	"errors"
	"io"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// advice has a test for each code in the README's table. It provokes the code with r, a deposit of
// 5, follows the advice, and checks that the deposit was paid once.
var advice = map[codes.Code]func(t *testing.T, s single, r *pb.PostRequest){
	codes.InvalidArgument: func(t *testing.T, s single, r *pb.PostRequest) {
		r.Transfers = append(r.Transfers, &pb.Transfer{To: 1})
		wantCode(t, codes.InvalidArgument, errorOf(s.Post(t.Context(), r)))
		wantBalance(t, s, 0)
		r.Transfers = r.Transfers[:1]
		repeatPaysOnce(t, s, r)
	},
	codes.ResourceExhausted: func(t *testing.T, s single, r *pb.PostRequest) {
		s.limits.acquire(s.limits.bytesMax)
		wantRefusal(t, errorOf(s.Post(t.Context(), r)))
		s.limits.release(s.limits.bytesMax)
		wantBalance(t, s, 0)
		repeatPaysOnce(t, s, r)
	},
	codes.Unknown: func(t *testing.T, s single, r *pb.PostRequest) {
		// The call is direct, so that the node's code arrives although its context has ended.
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		resume := s.machine.holdApply(cancel)
		wantCode(t, codes.Unknown, errorOf(s.service.Post(ctx, r)))
		resume()
		wantBalance(t, s, 5)
		repeatPaysOnce(t, s, r)
	},
	codes.Unavailable: func(t *testing.T, s single, r *pb.PostRequest) {
		conn, socket := s.dialBreakable(t)
		resume := s.machine.holdApply(func() { (<-socket).Close() })
		wantCode(t, codes.Unavailable, errorOf(pb.NewLedgerClient(conn).Post(t.Context(), r)))
		resume()
		wantBalance(t, s, 5)
		repeatPaysOnce(t, s, r)
	},
	codes.DeadlineExceeded: func(t *testing.T, s single, r *pb.PostRequest) {
		resume := s.machine.holdApply(func() {})
		for code := codes.Unknown; code != codes.DeadlineExceeded; { // the node may notice the deadline first
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			code = status.Code(errorOf(s.Post(ctx, r)))
			cancel()
		}
		resume()
		repeatPaysOnce(t, s, r)
	},
	codes.AlreadyExists: func(t *testing.T, s single, r *pb.PostRequest) {
		must(s.Post(t.Context(), &pb.PostRequest{Session: r.Session, Serial: r.Serial, Transfers: []*pb.Transfer{{To: 2, Amount: 1}}}))
		wantCode(t, codes.AlreadyExists, errorOf(s.Post(t.Context(), r)))
		r.Serial++
		repeatPaysOnce(t, s, r)
	},
	codes.FailedPrecondition: func(t *testing.T, s single, r *pb.PostRequest) {
		evicting := deposit(t, s)
		wantCode(t, codes.FailedPrecondition, errorOf(s.Post(t.Context(), r)))
		repeatPaysOnce(t, s, evicting)

		// After an attempt that may have paid, the same code allows no resend.
		for range 2 {
			must(s.CloseSession(t.Context(), &pb.CloseSessionRequest{Session: evicting.Session}))
		}
		wantCode(t, codes.FailedPrecondition, errorOf(s.Post(t.Context(), evicting)))
		wantBalance(t, s, 5)
	},
}

func repeatPaysOnce(t *testing.T, s single, r *pb.PostRequest) {
	t.Helper()
	if results := must(client.Repeat(t.Context(), s.Post, r)).Results; !slices.Equal(results, []pb.Result{pb.Result_RESULT_OK}) {
		t.Errorf("results %v, want one that is OK", results)
	}
	wantBalance(t, s, 5)
}

func TestAdviceOfTheREADME(t *testing.T) {
	readme := must(os.ReadFile("README.md"))
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		hasRow := regexp.MustCompile("(?m)^\\| [^|]*`" + code.String() + "`").Match(readme)
		if hasTest := advice[code] != nil; hasRow != hasTest {
			t.Errorf("%v has a row: %t, and a test: %t", code, hasRow, hasTest)
		} else if hasRow {
			t.Run(code.String(), func(t *testing.T) {
				s := startSingle(t, 100)
				advice[code](t, s, deposit(t, s))
			})
		}
	}
}

// delaying keeps each Post back, as a slow network would, and reports a timeout.
type delaying struct {
	pb.LedgerClient
	cancel func()
	held   *pb.PostRequest
}

func (d *delaying) Post(_ context.Context, r *pb.PostRequest, _ ...grpc.CallOption) (*pb.PostResponse, error) {
	d.held = r
	d.cancel()
	return nil, status.Error(codes.DeadlineExceeded, "delayed")
}

func TestWhenBalancesAreFinal(t *testing.T) {
	s, ctx := startSingle(t, 100), t.Context()
	var session client.Session
	// delay returns a deposit of 5 whose outcome is unknown, and which is still on its way.
	delay := func() *pb.PostRequest {
		ctx, cancel := context.WithCancel(ctx)
		network := &delaying{LedgerClient: s, cancel: cancel}
		session.Ledger = network
		if _, err := session.Post(ctx, &pb.Transfer{To: 1, Amount: 5}); !errors.Is(err, client.ErrUnknown) {
			t.Fatalf("got %v, want ErrUnknown", err)
		}
		session.Ledger = s
		return network.held
	}

	// A read alone is not final.
	late := delay()
	wantBalance(t, s, 0)
	must(s.Post(ctx, late))
	wantBalance(t, s, 5)

	for name, end := range map[string]func(){
		"a later Post": func() { must(session.Post(ctx, &pb.Transfer{To: 2, Amount: 1})) },
		"Close":        func() { check(t, session.Close(ctx)) },
	} {
		late := delay()
		end()
		if _, err := s.Post(ctx, late); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("after %s, the late request got %v", name, err)
		}
		wantBalance(t, s, 5)
	}
}

func TestCallerWaitsForItsPendingTransfer(t *testing.T) {
	s := startSingle(t, 100)
	c := client.New(s, client.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	resume := s.machine.holdApply(cancel)
	_, err := c.Transfer(ctx, client.Transfer{To: 1, Amount: 5})
	resume()
	pending, ok := errors.AsType[*client.PendingError](err)
	if !ok {
		t.Fatalf("got %v, want a PendingError", err)
	}
	if result := must(pending.Wait(t.Context())); result != pb.Result_RESULT_OK {
		t.Errorf("got %v, want OK", result)
	}
	check(t, c.Close(t.Context()))
	wantBalance(t, s, 5)
}

// forgetful loses each answer to Post, and then evicts its session.
type forgetful struct{ pb.LedgerClient }

func (f forgetful) Post(ctx context.Context, r *pb.PostRequest, _ ...grpc.CallOption) (*pb.PostResponse, error) {
	if _, err := f.LedgerClient.Post(ctx, r); err != nil {
		return nil, err
	}
	must(f.OpenSession(ctx, &pb.OpenSessionRequest{}))
	return nil, io.ErrUnexpectedEOF
}

func TestEvictedClientPaysOnce(t *testing.T) {
	s := startSingle(t, 100)
	session, five := client.Session{Ledger: s}, &pb.Transfer{To: 1, Amount: 5}
	must(session.Post(t.Context(), five))
	deposit(t, s) // evicts the idle session
	must(session.Post(t.Context(), five))
	session.Ledger = forgetful{s}
	if _, err := session.Post(t.Context(), five); !errors.Is(err, client.ErrUnknown) {
		t.Errorf("after a lost answer and an eviction: %v", err)
	}
	wantBalance(t, s, 15)
}
