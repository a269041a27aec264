package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/ledger/accounts"
	"github.com/millrace/millrace/examples/ledger/internal/demo"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func wantCode(t *testing.T, want codes.Code, err error) {
	t.Helper()
	if status.Code(err) != want {
		t.Errorf("got %v, want %v", err, want)
	}
}

// deposit returns the first request of a new session.
func deposit(t *testing.T, client pb.LedgerClient) *pb.PostRequest {
	session := must(client.OpenSession(t.Context(), &pb.OpenSessionRequest{})).Session
	return &pb.PostRequest{Session: session, Serial: 1, Transfers: []*pb.Transfer{{To: 1, Amount: 5}}}
}

func wantBalance(t *testing.T, client pb.LedgerClient, want int64) {
	t.Helper()
	if got := must(client.GetBalances(t.Context(), &pb.GetBalancesRequest{Accounts: []uint32{1}})).Balances[0]; got != want {
		t.Errorf("balance %d, want %d", got, want)
	}
}

// single is a cluster of one node in this process, which keeps one session.
type single struct {
	pb.LedgerClient
	conn *grpc.ClientConn
	node *engine.Raft
	stop func()
}

func startSingle(t *testing.T, callsMax int64) single {
	ledger := accounts.New()
	node := must(engine.Open(engine.Config{ClusterID: "test", NodeID: 1, Dir: t.TempDir(), Listen: "127.0.0.1:0", SessionsMax: 1}, ledger))
	check(t, node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- newService(node, ledger).serve(ctx, listener, insecure.NewCredentials(), callsMax) }()
	conn := must(demo.Dial(listener.Addr().String()))
	t.Cleanup(func() { check(t, errors.Join(conn.Close(), <-ended, node.Close())) })
	return single{pb.NewLedgerClient(conn), conn, node, stop}
}

func TestBadRequestsReachNoLog(t *testing.T) {
	s, ctx := startSingle(t, 100), t.Context()
	good := deposit(t, s)
	post := func(transfers ...*pb.Transfer) error {
		return errorOf(s.Post(ctx, &pb.PostRequest{Session: good.Session, Serial: 1, Transfers: transfers}))
	}
	read := func(accounts ...uint32) error {
		return errorOf(s.GetBalances(ctx, &pb.GetBalancesRequest{Accounts: accounts}))
	}
	garbage, padded := &pb.WatchRequest{}, &pb.OpenSessionRequest{}
	garbage.ProtoReflect().SetUnknown([]byte{0xff})
	padded.ProtoReflect().SetUnknown(bytes.Repeat([]byte{8, 0}, requestBytesMax))
	before := must(s.node.ReadIndex(ctx))
	for name, err := range map[string]error{
		"no session":         errorOf(s.Post(ctx, &pb.PostRequest{Serial: 1, Transfers: good.Transfers})),
		"no serial":          errorOf(s.Post(ctx, &pb.PostRequest{Session: good.Session, Transfers: good.Transfers})),
		"no transfers":       post(),
		"no amount":          post(good.Transfers[0], &pb.Transfer{To: 1}),
		"unknown sender":     post(&pb.Transfer{From: accounts.Last + 1, Amount: 1}),
		"too many transfers": post(slices.Repeat(good.Transfers, itemsMax+1)...),
		"too many bytes":     errorOf(s.OpenSession(ctx, padded)),
		"garbage":            s.conn.Invoke(ctx, pb.Ledger_Post_FullMethodName, garbage, &pb.PostResponse{}),
		"garbage in stream":  errorOf(must(s.Watch(ctx, garbage)).Recv()),
		"no accounts":        read(),
		"too many accounts":  read(make([]uint32, itemsMax+1)...),
		"unknown account":    read(1, accounts.Last+1),
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, codes.InvalidArgument, err) })
	}
	wantCode(t, codes.ResourceExhausted, post(slices.Repeat(good.Transfers, 800_000)...)) // gRPC's own limit
	largest := []*pb.Transfer{{From: accounts.Last, To: accounts.Last, Amount: math.MaxInt64}}
	check(t, post(slices.Repeat(largest, itemsMax)...))
	entries := 0
	for entry, err := range s.node.ReadLog(ctx, before+1, 0) {
		check(t, err)
		if entry.Kind == engine.EntrySession || entry.Kind == engine.EntryNormal {
			entries++
		} else {
			t.Logf("the engine added an entry of its own: %v", entry.Kind)
		}
	}
	if entries != 1 {
		t.Errorf("%d entries, want one for the valid request", entries)
	}
}

func TestMisusedSessionsApplyNothing(t *testing.T) {
	s, ctx := startSingle(t, 100), t.Context()
	r := deposit(t, s)
	must(s.Post(ctx, r))
	r.Transfers[0].Amount = 7
	wantCode(t, codes.AlreadyExists, errorOf(s.Post(ctx, r)))
	r.Serial = 2
	must(s.Post(ctx, r))
	r.Serial = 1
	wantCode(t, codes.FailedPrecondition, errorOf(s.Post(ctx, r)))
	deposit(t, s) // evicts the session
	r.Serial = 2
	wantCode(t, codes.FailedPrecondition, errorOf(s.Post(ctx, r)))
	wantBalance(t, s, 12)
}

func TestStatusOf(t *testing.T) {
	for err, want := range map[error]codes.Code{
		&engine.UnknownError{Cause: context.DeadlineExceeded}: codes.Unknown,
		&engine.UnknownError{Cause: engine.ErrStopped}:        codes.Unknown,
		&engine.OpenCommandError{Cause: engine.ErrBusy}:       codes.Unknown,
		errors.New("unheard of"):                              codes.Unknown,
		&engine.AppliedError{}:                                codes.AlreadyExists,
		&engine.NotLeaderError{}:                              codes.Unavailable,
		engine.ErrStopped:                                     codes.Unavailable,
		engine.ErrBusy:                                        codes.ResourceExhausted,
		engine.ErrTooLarge:                                    codes.InvalidArgument,
		context.DeadlineExceeded:                              codes.DeadlineExceeded,
	} {
		wantCode(t, want, statusOf(fmt.Errorf("wrapped: %w", err)))
	}
}

func TestFullServerServesProbesAndStreams(t *testing.T) {
	s, ctx := startSingle(t, 1), t.Context()
	must(must(s.Watch(ctx, &pb.WatchRequest{})).Recv())
	held := must(s.conn.NewStream(ctx, &grpc.StreamDesc{}, pb.Ledger_OpenSession_FullMethodName))
	wantCode(t, codes.ResourceExhausted, errorOf(s.GetRole(ctx, &pb.GetRoleRequest{})))
	must(healthpb.NewHealthClient(s.conn).Check(ctx, &healthpb.HealthCheckRequest{}))
	stream := must(s.Watch(ctx, &pb.WatchRequest{}))
	must(stream.Recv())

	// A stop ends the streams, but lets the call finish.
	s.stop()
	if _, err := stream.Recv(); !errors.Is(err, errStopping) {
		t.Errorf("the stream ended with %v", err)
	}
	check(t, held.SendMsg(&pb.OpenSessionRequest{}))
	check(t, held.RecvMsg(&pb.OpenSessionResponse{}))
}

func TestTapReleasesCanceledAndStalledCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admit, post := newTap(t.Context(), 1), &tap.Info{FullMethodName: pb.Ledger_Post_FullMethodName}
		for _, canceled := range []bool{true, false, true} {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			call := must(admit(ctx, post))
			wantCode(t, codes.ResourceExhausted, errorOf(admit(ctx, post)))
			if canceled {
				cancel()
			}
			<-call.Done()
			synctest.Wait()
		}
	})
}

func TestDispatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dispatcher{ledger: accounts.New()}
		go d.run(t.Context())
		var empty bytes.Buffer
		must(must(d.ledger.Snapshot()).WriteTo(&empty))
		slow, fast, idle, gone := d.add(1), d.add(1), d.add(2), d.add(1)
		d.remove(gone)
		expect := func(w *watcher, want int64) {
			t.Helper()
			if got := <-w.newest; got != want {
				t.Errorf("balance %d, want %d", got, want)
			}
		}
		expect(fast, 0)
		expect(idle, 0)
		command := accounts.Append(accounts.NewCommand(1), accounts.Transfer{To: 1, Amount: 1})
		for i := range int64(3) {
			check(t, d.ledger.Apply([]engine.Entry{{Data: command}}, make([]engine.Result, 1)))
			expect(fast, i+1)
		}
		expect(slow, 3)
		expect(gone, 0)
		check(t, d.ledger.Restore(&empty))
		expect(fast, 0)
		select {
		case <-idle.newest:
			t.Error("an idle stream was woken")
		case <-time.After(time.Minute):
		}
	})
}
