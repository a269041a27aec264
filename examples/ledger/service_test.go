package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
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
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t testing.TB, err error) {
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

// wantRefusal checks that clients can tell err from a stream reset.
func wantRefusal(t *testing.T, err error) {
	t.Helper()
	wantCode(t, codes.ResourceExhausted, err)
	if !strings.HasSuffix(status.Convert(err).Message(), pb.RefusalSuffix) {
		t.Errorf("got %v, want it to end with %q", err, pb.RefusalSuffix)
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
	conn    *grpc.ClientConn
	node    *engine.Raft
	service *service
	machine *holdable
	limits  *limits
	stop    func()
}

// holdable is a ledger whose next Apply a test can delay.
type holdable struct {
	*accounts.Ledger
	before atomic.Pointer[func()]
}

func (h *holdable) Apply(entries []engine.Entry, results []engine.Result) error {
	if before := h.before.Swap(nil); before != nil {
		(*before)()
	}
	return h.Ledger.Apply(entries, results)
}

// holdApply makes the next Apply call reached, and wait for resume.
func (h *holdable) holdApply(reached func()) (resume func()) {
	resumed := make(chan struct{})
	h.before.Store(new(func() {
		reached()
		<-resumed
	}))
	return func() { close(resumed) }
}

// dialBreakable returns another connection, and a channel that gets its socket.
func (s single) dialBreakable(t *testing.T) (*grpc.ClientConn, <-chan net.Conn) {
	sockets := make(chan net.Conn, 10)
	conn := must(grpc.NewClient(s.conn.Target(), plain, grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
		socket, err := net.Dial("tcp", address)
		sockets <- socket
		return socket, err
	})))
	t.Cleanup(func() { conn.Close() })
	return conn, sockets
}

var plain = grpc.WithTransportCredentials(insecure.NewCredentials())

func startSingle(t *testing.T, callsMax int64) single {
	ledger := &holdable{Ledger: accounts.New()}
	node := must(engine.Open(engine.Config{ClusterID: "test", NodeID: 1, Dir: t.TempDir(), Listen: "127.0.0.1:0", SessionsMax: 1}, ledger))
	check(t, node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	service, l := newService(node, ledger.Ledger), &limits{callsMax: callsMax, bytesMax: 1000}
	go func() { ended <- service.serve(ctx, listener, insecure.NewCredentials(), l) }()
	conn := must(grpc.NewClient(listener.Addr().String(), plain))
	t.Cleanup(func() { check(t, errors.Join(conn.Close(), <-ended, node.Close())) })
	return single{LedgerClient: pb.NewLedgerClient(conn), conn: conn, node: node, service: service, machine: ledger, limits: l, stop: stop}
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
		"no session":          errorOf(s.Post(ctx, &pb.PostRequest{Serial: 1, Transfers: good.Transfers})),
		"no serial":           errorOf(s.Post(ctx, &pb.PostRequest{Session: good.Session, Transfers: good.Transfers})),
		"no transfers":        post(),
		"no amount":           post(good.Transfers[0], &pb.Transfer{To: 1}),
		"unknown sender":      post(&pb.Transfer{From: accounts.Last + 1, Amount: 1}),
		"too many transfers":  post(slices.Repeat(good.Transfers, pb.ItemsMax+1)...),
		"no session to close": errorOf(s.CloseSession(ctx, &pb.CloseSessionRequest{})),
		"garbage":             s.conn.Invoke(ctx, pb.Ledger_Post_FullMethodName, garbage, &pb.PostResponse{}),
		"garbage in stream":   errorOf(must(s.Watch(ctx, garbage)).Recv()),
		"no accounts":         read(),
		"too many accounts":   read(make([]uint32, pb.ItemsMax+1)...),
		"unknown account":     read(1, accounts.Last+1),
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, codes.InvalidArgument, err) })
	}
	// gRPC itself enforces requestBytesMax, with its own code.
	wantCode(t, codes.ResourceExhausted, errorOf(s.OpenSession(ctx, padded)))
	wantCode(t, codes.ResourceExhausted, errorOf(s.OpenSession(ctx, padded, grpc.UseCompressor("gzip"))))
	must(s.GetBalances(ctx, &pb.GetBalancesRequest{Accounts: []uint32{1}}, grpc.UseCompressor("gzip")))
	if held := s.limits.bytes.Load(); held != 0 {
		t.Errorf("%d bytes are still counted", held)
	}
	largest := []*pb.Transfer{{From: accounts.Last, To: accounts.Last, Amount: math.MaxInt64}}
	check(t, post(slices.Repeat(largest, pb.ItemsMax)...))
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
	// In an errgroup, one call's error becomes the cause of the others' context.
	canceledBy := func(cause error) error { return &engine.ContextError{Err: context.Canceled, Cause: cause} }
	for err, want := range map[error]codes.Code{
		&engine.UnknownError{Cause: canceledBy(&engine.SessionExpiredError{NoEffect: true})}: codes.Unknown,
		&engine.OpenCommandError{Cause: &engine.SessionAnsweredError{NoEffect: true}}:        codes.Unknown,
		canceledBy(&engine.SessionExpiredError{NoEffect: true}):                              codes.Canceled,
		canceledBy(engine.ErrBusy): codes.Canceled,

		&engine.UnknownError{Cause: context.DeadlineExceeded}: codes.Unknown,
		&engine.UnknownError{Cause: engine.ErrStopped}:        codes.Unknown,
		&engine.OpenCommandError{Cause: engine.ErrBusy}:       codes.Unknown,
		errors.New("unheard of"):                              codes.Unknown,
		&engine.AppliedError{}:                                codes.Unknown,
		&engine.SessionExpiredError{}:                         codes.Unknown,
		&engine.SessionAnsweredError{}:                        codes.Unknown,
		&engine.SessionExpiredError{NoEffect: true}:           codes.FailedPrecondition,
		&engine.SessionAnsweredError{NoEffect: true}:          codes.FailedPrecondition,
		&engine.SerialReusedError{}:                           codes.AlreadyExists,
		&engine.NotLeaderError{}:                              codes.Unavailable,
		engine.ErrStopped:                                     codes.Unavailable,
		engine.ErrBusy:                                        codes.ResourceExhausted,
		engine.ErrTooLarge:                                    codes.InvalidArgument,
		context.DeadlineExceeded:                              codes.Unknown,
		&engine.ContextError{Err: context.DeadlineExceeded}:   codes.DeadlineExceeded,
	} {
		wantCode(t, want, statusOf(err))
	}
	wantRefusal(t, statusOf(fmt.Errorf("wrapped: %w", engine.ErrBusy)))

	// A list of attempts gets a code that means "no effect" only if none of them may have paid.
	unknown := &engine.UnknownError{Cause: context.DeadlineExceeded}
	for _, refusal := range []error{engine.ErrBusy, engine.ErrTooLarge, &engine.SessionExpiredError{NoEffect: true}} {
		wantCode(t, codes.Unknown, statusOf(errors.Join(refusal, unknown)))
		wantCode(t, codes.Unknown, statusOf(errors.Join(unknown, refusal)))
	}
}

func TestFullServerServesProbesAndStreams(t *testing.T) {
	s, ctx := startSingle(t, 1), t.Context()
	must(must(s.Watch(ctx, &pb.WatchRequest{})).Recv())
	held := must(s.conn.NewStream(ctx, &grpc.StreamDesc{}, pb.Ledger_OpenSession_FullMethodName))
	wantRefusal(t, errorOf(s.GetRole(ctx, &pb.GetRoleRequest{})))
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

func TestOneLargeRequestUsesUpTheBudget(t *testing.T) {
	s, ctx := startSingle(t, 100), t.Context()
	r := deposit(t, s)
	r.Transfers = slices.Repeat(r.Transfers, 1000)
	early := must(s.conn.NewStream(ctx, &grpc.StreamDesc{}, pb.Ledger_Post_FullMethodName)) // passes the tap
	reached, answered := make(chan struct{}), make(chan error)
	resume := s.machine.holdApply(func() { close(reached) })
	go func() { answered <- errorOf(s.Post(ctx, r)) }()
	<-reached

	check(t, early.SendMsg(r))
	wantRefusal(t, early.RecvMsg(&pb.PostResponse{}))
	unsent := must(s.conn.NewStream(ctx, &grpc.StreamDesc{}, pb.Ledger_Post_FullMethodName))
	wantRefusal(t, unsent.RecvMsg(&pb.PostResponse{}))
	must(healthpb.NewHealthClient(s.conn).Check(ctx, &healthpb.HealthCheckRequest{}))
	resume()
	check(t, <-answered)
	wantBalance(t, s, 5000)
}

func TestHealthWatchersLearnOfAStop(t *testing.T) {
	s := startSingle(t, 100)
	var streams []healthpb.Health_WatchClient
	for range 100 {
		stream := must(healthpb.NewHealthClient(s.conn).Watch(t.Context(), &healthpb.HealthCheckRequest{}))
		for must(stream.Recv()).Status != healthpb.HealthCheckResponse_SERVING {
			t.Log("not serving yet")
		}
		streams = append(streams, stream)
	}
	s.stop()
	for _, stream := range streams {
		if last, err := stream.Recv(); last.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
			t.Fatalf("got %v and %v, want NOT_SERVING", last, err)
		}
	}
}

func TestTapReleasesCanceledAndStalledCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admit, post := (&limits{callsMax: 1, bytesMax: 1}).newTap(t.Context()), &tap.Info{FullMethodName: pb.Ledger_Post_FullMethodName}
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
		gone, slow, fast, idle, moved := d.add(1), d.add(1), d.add(1), d.add(2), d.add(1)
		d.remove(gone)
		d.remove(moved)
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
		expect(moved, 0)
		check(t, d.ledger.Restore(&empty))
		expect(fast, 0)
		select {
		case <-idle.newest:
			t.Error("an idle stream was woken")
		case <-time.After(time.Minute):
		}
	})
}
