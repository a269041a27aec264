package client

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthserver "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// network has nodes in memory, by name, for tests in virtual time.
type network struct {
	t         *testing.T
	listeners sync.Map
}

type fakeNode struct {
	pb.UnimplementedLedgerServer
	server      *grpc.Server
	health      *healthserver.Server
	silent      atomic.Bool // it leaves Post unanswered, but its health stays as it is
	posts, paid atomic.Int64
}

func (n *fakeNode) OpenSession(context.Context, *pb.OpenSessionRequest) (*pb.OpenSessionResponse, error) {
	return &pb.OpenSessionResponse{Session: 1}, nil
}

func (n *fakeNode) Post(ctx context.Context, r *pb.PostRequest) (*pb.PostResponse, error) {
	n.posts.Add(1)
	if n.silent.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	for _, t := range r.Transfers {
		n.paid.Add(t.Amount)
	}
	return echo(r), nil
}

func (w *network) start(address string) *fakeNode {
	n, listener := &fakeNode{server: grpc.NewServer(), health: healthserver.NewServer()}, bufconn.Listen(1<<12)
	healthpb.RegisterHealthServer(n.server, n.health)
	pb.RegisterLedgerServer(n.server, n)
	w.listeners.Store(address, listener)
	go n.server.Serve(listener)
	w.t.Cleanup(n.server.Stop)
	return n
}

func (w *network) dial(addresses ...string) pb.LedgerClient {
	conn := must(dial(addresses, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if listener, ok := w.listeners.Load(address); ok {
				return listener.(*bufconn.Listener).DialContext(ctx)
			}
			return nil, errors.New("no such node")
		})))
	w.t.Cleanup(func() { conn.Close() })
	synctest.Wait()
	return pb.NewLedgerClient(conn)
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestOutageLeavesUnsentTransfersUnpaid(t *testing.T) {
	for name, earlier := range map[string]int{"without a session": 0, "with a session": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &network{t: t}
				n := w.start("127.0.0.1:1")
				f := fixture{T: t, client: New(w.dial("127.0.0.1:1"), Config{Sessions: 1})}
				defer f.client.Close(t.Context())
				for range earlier {
					f.wantEnd(f.begin(1), nil)
				}
				n.server.Stop()
				synctest.Wait()

				// The first caller occupies the session, so that the others share a request.
				first, early, patient, late := f.begin(1), f.begin(2), f.begin(4), f.begin(8)
				for _, c := range []call{first, early, late} {
					time.AfterFunc(2500*time.Millisecond, c.cancel)
					f.wantEnd(c, context.Canceled)
				}
				n = w.start("127.0.0.1:1")
				f.wantEnd(patient, nil)
				if paid := n.paid.Load(); paid != 4 {
					t.Errorf("%d was paid, want only the patient caller's 4", paid)
				}
			})
		})
	}
}

func TestNoRetryAtTheSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{t: t}
		cutOff, other := w.start("127.0.0.1:1"), w.start("127.0.0.1:2")
		cutOff.silent.Store(true)
		// During an election, the node that was cut off can be the only one that claims to serve.
		other.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
		session := Session{Ledger: w.dial("127.0.0.1:1", "127.0.0.1:2")}
		_, err := session.Post(within(t, time.Minute), &pb.Transfer{Amount: 1})
		if posts := cutOff.posts.Load(); err != nil || posts != 1 {
			t.Errorf("%d attempts at the silent node, want 1; %v", posts, err)
		}

		// If no other node responds, it gets another chance.
		other.server.Stop()
		time.AfterFunc(timeoutMin/2, func() { cutOff.silent.Store(false) })
		if _, err := session.Post(within(t, time.Minute), &pb.Transfer{Amount: 1}); err != nil {
			t.Error(err)
		}
	})
}

// The network knows a node only by its name, so each connection has to come with the name, and not
// with an address that gRPC has cached.
func TestNodeReturnsUnderItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{t: t}
		session := Session{Ledger: w.dial("localhost:1")}
		for range 2 {
			n := w.start("localhost:1")
			if _, err := session.Post(within(t, 3*time.Second), &pb.Transfer{Amount: 1}); err != nil {
				t.Error(err)
			}
			n.server.Stop()
			synctest.Wait()
		}
	})
}

func TestOnlyPlainAddressesBypassTheResolver(t *testing.T) {
	plain := []string{"node:9301", "127.0.0.1:9301", "[::1]:9301"}
	others := []string{"node", "unix:socket", "unix:/run/socket", "dns:///node:9301", "dns:node"}
	for _, address := range slices.Concat(plain, others) {
		rest, bypasses := strings.CutPrefix(targetOf(address), "passthrough:///")
		if rest != address || bypasses != slices.Contains(plain, address) {
			t.Errorf("%s has the target %s", address, targetOf(address))
		}
	}
}

func TestUnreachableClusterPaysNothing(t *testing.T) {
	address := "unix:" + t.TempDir() + "/missing"
	conn, err := Dial(insecure.NewCredentials(), address)
	if err != nil {
		t.Fatal(err)
	}
	s := Session{Ledger: pb.NewLedgerClient(conn), id: 1}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := s.Post(ctx, &pb.Transfer{Amount: 1}); errors.Is(err, ErrUnknown) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want only the deadline", err)
	}
	conn.Close()
	if _, err := s.Post(t.Context(), &pb.Transfer{Amount: 1}); errors.Is(err, ErrUnknown) || status.Code(err) != codes.Canceled {
		t.Errorf("after Close: %v", err)
	}
}

func TestNodeIsAvoidedAfterCallersTimedOut(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	// The node answers health checks until its first other call, and nothing from then on.
	server := grpc.NewServer(grpc.UnaryInterceptor(func(call context.Context, r any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if ctx.Err() != nil || info.FullMethod != healthpb.Health_Check_FullMethodName {
			cancel(context.DeadlineExceeded) // as Client.leave does
			<-call.Done()
		}
		return next(call, r)
	}))
	healthpb.RegisterHealthServer(server, healthserver.NewServer())
	pb.RegisterLedgerServer(server, pb.UnimplementedLedgerServer{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	defer server.Stop()
	conn, err := Dial(insecure.NewCredentials(), listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := pb.NewLedgerClient(conn).Post(ctx, &pb.PostRequest{}); conn.pick(nil) != nil {
		t.Errorf("the node is still used after %v", err)
	}
}
