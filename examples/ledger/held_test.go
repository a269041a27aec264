package main

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// TestFinishedCallsHoldNothing looks at a running server, since a stop would release a leak.
func TestFinishedCallsHoldNothing(t *testing.T) {
	// A call that kept its place would use up the places before the last round.
	const rounds, callsMax = 20, 16
	// bytesMax limits the growth of one function's memory. It allows for a pending timer, but not
	// for a map of numbers with an entry for each round.
	const bytesMax = rounds * 16
	s := startSingle(t, callsMax)
	round := func() {
		r := deposit(t, s)
		s.makeFailingCalls(t, r)
		s.cancelWhileOverloaded(t, r)
		s.cancelStreams(t, uint32(r.Session%10))
		must(s.CloseSession(t.Context(), &pb.CloseSessionRequest{Session: r.Session}))
		wantCode(t, codes.FailedPrecondition, errorOf(s.Post(t.Context(), r)))
		deposit(t, s) // the next round evicts this session
	}
	round()

	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 1
	before := heldByServer()
	goroutinesMax := runtime.NumGoroutine() + rounds/2
	for range rounds {
		round()
	}
	awaitZero(t, "bytes of the budget", s.limits.bytes.Load)
	awaitZero(t, "watchers", func() int64 {
		d := s.service.dispatcher
		d.mu.Lock()
		defer d.mu.Unlock()
		return int64(len(d.watchers))
	})
	awaitZero(t, "surplus goroutines", func() int64 {
		return int64(max(0, runtime.NumGoroutine()-goroutinesMax))
	})
	grown := map[string]int64{}
	defer func() { t.Logf("functions that hold too many bytes: %v", grown) }()
	awaitZero(t, "kinds of allocation", func() int64 {
		clear(grown)
		for function, bytes := range heldByServer() {
			if bytes -= before[function]; bytes > bytesMax {
				grown[function] = bytes
			}
		}
		return int64(len(grown))
	})
}

// makeFailingCalls posts r, and then makes calls that the server refuses for their contents.
func (s single) makeFailingCalls(t *testing.T, r *pb.PostRequest) {
	ctx := t.Context()
	must(s.Post(ctx, r))
	must(s.GetBalances(ctx, &pb.GetBalancesRequest{Accounts: []uint32{1}}))
	r.Transfers[0].Amount++
	wantCode(t, codes.AlreadyExists, errorOf(s.Post(ctx, r)))
	wantCode(t, codes.InvalidArgument, errorOf(s.Post(ctx, &pb.PostRequest{Session: r.Session, Serial: 2})))
	garbage := &pb.WatchRequest{}
	garbage.ProtoReflect().SetUnknown([]byte{0xff})
	wantCode(t, codes.InvalidArgument, s.conn.Invoke(ctx, pb.Ledger_Post_FullMethodName, garbage, &pb.PostResponse{}))
	wantCode(t, codes.InvalidArgument, errorOf(must(s.Watch(ctx, &pb.WatchRequest{Account: pb.LastAccount + 1})).Recv()))
}

// cancelWhileOverloaded uses up the budget with the next request of r's session. It has calls
// refused before and after the tap, and cancels that request and a call that never sent one.
func (s single) cancelWhileOverloaded(t *testing.T, r *pb.PostRequest) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	begin := func() grpc.ClientStream {
		return must(s.conn.NewStream(ctx, &grpc.StreamDesc{}, pb.Ledger_Post_FullMethodName))
	}
	begin()
	early := begin()
	large := &pb.PostRequest{Session: r.Session, Serial: 2, Transfers: r.Transfers}
	// An unknown field is much cheaper to decode than as many bytes of transfers.
	padding := protowire.AppendTag(nil, 100, protowire.BytesType)
	large.ProtoReflect().SetUnknown(protowire.AppendBytes(padding, make([]byte, s.limits.bytesMax)))

	reached, answered := make(chan struct{}), make(chan error, 1)
	resume := s.machine.holdApply(func() { close(reached) })
	defer resume()
	go func() { answered <- errorOf(s.Post(ctx, large)) }()
	select {
	case <-reached:
	case err := <-answered:
		t.Fatalf("the large request ended with %v before it was applied", err)
	}
	check(t, early.SendMsg(r))
	wantRefusal(t, early.RecvMsg(&pb.PostResponse{}))
	wantRefusal(t, errorOf(s.Post(ctx, r)))
	cancel()
	wantCode(t, codes.Canceled, <-answered)
	awaitZero(t, "bytes of the budget", s.limits.bytes.Load)
}

func (s single) cancelStreams(t *testing.T, account uint32) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	must(must(s.Watch(ctx, &pb.WatchRequest{Account: account})).Recv())
	must(must(healthpb.NewHealthClient(s.conn).Watch(ctx, &healthpb.HealthCheckRequest{})).Recv())
}

// awaitZero polls a count, since a client is not told when the server has cleaned up after a call.
func awaitZero(t *testing.T, what string, count func() int64) {
	t.Helper()
	timeout := time.After(20 * time.Second)
	pause := 100 * time.Microsecond
	for n := count(); n != 0; n = count() {
		select {
		case <-time.After(pause):
			pause = min(2*pause, time.Second) // a count may cost a garbage collection
		case <-timeout:
			t.Fatalf("the server still holds %d %s", n, what)
		}
	}
}

// heldByServer returns the live bytes that the ledger's own code has allocated, by function.
// The whole heap would hide a small leak behind the engine's log and gRPC's buffers.
func heldByServer() map[string]int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its items for one collection
	var records []runtime.MemProfileRecord
	n, ok := runtime.MemProfile(nil, false)
	for !ok {
		records = make([]runtime.MemProfileRecord, 2*n)
		n, ok = runtime.MemProfile(records, false)
	}
	places := map[string]int64{}
	for _, r := range records[:n] {
		if function := serverFunctionIn(r.Stack()); function != "" {
			places[function] += r.InUseBytes()
		}
	}
	return places
}

// serverFunctionIn returns the ledger's function that made an allocation, itself or through
// protobuf or the standard library. It returns "" for the other allocations.
func serverFunctionIn(stack []uintptr) string {
	const module = "github.com/millrace/millrace/"
	frames := runtime.CallersFrames(stack)
	for {
		frame, more := frames.Next()
		switch name := frame.Function; {
		case strings.HasSuffix(frame.File, "_test.go"), strings.Contains(name, "ledgerClient"):
			return ""
		case name == "runtime.acquireSudog", name == "context.WithDeadlineCause",
			strings.HasPrefix(name, "runtime.(*timers)"):
			// The runtime caches the records of waiting goroutines, and keeps some stopped timers,
			// with their contexts, until they would have fired.
			return ""
		case strings.HasPrefix(name, module+"examples/ledger"):
			return name
		case !more, strings.HasPrefix(name, module), strings.HasPrefix(name, "google.golang.org/grpc"):
			return ""
		}
	}
}
