package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/ledger/client"
	"github.com/millrace/millrace/examples/ledger/internal/demo"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, "-child") || slices.Contains(os.Args, "demo") {
		main()
		return
	}
	m.Run()
}

func startCluster(t testing.TB) (c demo.Cluster) {
	dir := t.TempDir()
	t.Cleanup(c.Close)
	check(t, c.Start(t.Context(), dir))
	return c
}

func TestRepeatedRequestTakesEffectOnce(t *testing.T) {
	c, ctx := startCluster(t), t.Context()
	r := deposit(t, c[0])
	r.Transfers = append(r.Transfers, &pb.Transfer{From: 1, Amount: 6}, &pb.Transfer{To: 1, Amount: math.MaxInt64})
	want := []pb.Result{pb.Result_RESULT_OK, pb.Result_RESULT_OVERDRAFT, pb.Result_RESULT_OVERFLOW}
	repeatEverywhere := func() {
		for _, n := range c {
			if got := must(n.Post(ctx, r)).Results; !slices.Equal(got, want) {
				t.Errorf("results %v, want %v", got, want)
			}
			wantBalance(t, n, 5)
		}
	}
	stream := must(c[2].Watch(ctx, &pb.WatchRequest{Account: 1}))
	must(stream.Recv())
	repeatEverywhere()
	if got := must(stream.Recv()).Balance; got != 5 {
		t.Errorf("the stream has %d, want 5", got)
	}
	leader := must(c.Leader(ctx))
	leader.Stop(os.Kill)
	check(t, leader.Restart(ctx))
	repeatEverywhere()

	var books demo.Books
	books.Record(r.Transfers, want)
	check(t, books.Audit(ctx, c))
	must((&client.Session{Ledger: c[0]}).Post(ctx, r.Transfers[0]))
	if err := books.Audit(ctx, c); err == nil || !strings.Contains(err.Error(), "audit failed") {
		t.Errorf("the audit of a transfer that was applied twice: %v", err)
	}
}

func TestNodeWithoutQuorumReadsNothing(t *testing.T) {
	c := startCluster(t)
	c[1].Stop(os.Kill)
	c[2].Stop(os.Kill)
	health := must(healthpb.NewHealthClient(c[0].Conn).Watch(t.Context(), &healthpb.HealthCheckRequest{}))
	for must(health.Recv()).Status != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Log("still serving")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if response, err := c[0].GetBalances(ctx, &pb.GetBalancesRequest{Accounts: []uint32{1}}); err == nil {
		t.Errorf("read %v", response)
	}
}

// The clients use gRPC's own balancer, and never repeat a call.
func TestRollingRestartFailsNoCall(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs SIGTERM")
	}
	c := startCluster(t)
	nodes := manual.NewBuilderWithScheme("nodes")
	nodes.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: c[0].Address}, {Addr: c[1].Address}, {Addr: c[2].Address}}})
	conn := must(grpc.NewClient("nodes:///ledger", plain, grpc.WithResolvers(nodes),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`)))
	defer conn.Close()
	client := pb.NewLedgerClient(conn)
	var books demo.Books
	var finished atomic.Bool
	clients, ctx := errgroup.WithContext(t.Context())
	for range 16 {
		r := deposit(t, client)
		clients.Go(func() error {
			for ; !finished.Load(); r.Serial++ {
				response, err := client.Post(ctx, r, grpc.WaitForReady(true))
				if err != nil {
					return err
				}
				books.Record(r.Transfers, response.Results)
			}
			return nil
		})
	}
	for _, n := range c {
		// A second balance shows that the clients are at work. The stream stays open.
		stream, err := n.Watch(ctx, &pb.WatchRequest{Account: 1})
		if err != nil || errorOf(stream.Recv()) != nil || errorOf(stream.Recv()) != nil {
			t.Fatalf("no progress: %v, %v", err, context.Cause(ctx))
		}
		if state := n.Stop(syscall.SIGTERM); !state.Success() {
			t.Errorf("the node ended with %v", state)
		}
		check(t, n.Restart(t.Context()))
	}
	finished.Store(true)
	check(t, clients.Wait())
	check(t, books.Audit(t.Context(), c))
}

func TestDemoSurvivesTheLeader(t *testing.T) {
	t.Chdir(t.TempDir())
	check(t, demo.Run(t.Context(), strings.Fields("-kill-leader -batch 64 -streams 3 -warmup 0 -duration 1s")))
	if files := must(os.ReadDir(".")); len(files) != 1 || len(must(os.ReadFile("ledger.hgrm"))) == 0 {
		t.Errorf("the demo left %v, want only its histogram", files)
	}
}

func TestDemoSurvivesEveryFault(t *testing.T) {
	// A slow machine needs longer to reach the last fault.
	for duration := 12 * time.Second; ; duration *= 2 {
		command := exec.Command(must(os.Executable()), strings.Fields(fmt.Sprint("demo -faults -rate 50 -rest 600ms -batch 64 -clients 16 -warmup 0 -duration ", duration))...)
		command.Dir = t.TempDir()
		output, err := command.CombinedOutput()
		if err == nil && !strings.Contains(string(output), "triple the load") && duration < time.Minute {
			continue
		}
		for _, want := range []string{
			"kill the leader", "freeze a follower", "freeze the leader", "restart all in turn", "kill all three", "triple the load",
			"between the faults", "longest pause", "whole run", "fixed rate: 50 transfers/s", "audit passed",
		} {
			if err != nil || !strings.Contains(string(output), want) {
				t.Fatalf("error %v, want %q in:\n%s", err, want, output)
			}
		}
		for _, log := range []string{"ledger.hlog", "ledger-rate.hlog"} {
			if !strings.Contains(string(must(os.ReadFile(filepath.Join(command.Dir, log)))), ",HIST") {
				t.Errorf("%s has no interval", log)
			}
		}
		return
	}
}

func TestClientAvoidsAFrozenNode(t *testing.T) {
	c := startCluster(t)
	conn := must(c.Dial())
	defer conn.Close()
	shared := client.New(pb.NewLedgerClient(conn), client.Config{})
	// This would not suffice if every third request had to time out.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const transfers = 300
	pay := func() {
		for range transfers {
			check(t, errorOf(shared.Transfer(ctx, client.Transfer{To: 1, Amount: 1})))
		}
	}
	pay()
	thaw, err := must(c.Leader(ctx)).Freeze()
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("needs SIGSTOP")
	}
	check(t, err)
	pay()
	check(t, errors.Join(thaw(), shared.Close(ctx)))
	var books demo.Books
	books.Record([]*pb.Transfer{{To: 1, Amount: 2 * transfers}}, []pb.Result{pb.Result_RESULT_OK})
	check(t, books.Audit(t.Context(), c))
}

func TestAdminPort(t *testing.T) {
	config := engine.Config{ClusterID: "test", NodeID: 1, Insecure: true}
	if _, err := listenAdmin(":0", &config); err == nil || !strings.Contains(err.Error(), "loopback") {
		t.Errorf("on all addresses: %v", err)
	}
	operators := must(listenAdmin("127.0.0.1:0", &config))
	stop := operators.start(startSingle(t, 1).node)
	defer stop()
	for path, want := range map[string]string{"/metrics": "millrace_node_running", "/millrace/v1/status": `"members"`} {
		response := must(http.Get(fmt.Sprint("http://", operators.listener.Addr(), path)))
		defer response.Body.Close()
		if body := string(must(io.ReadAll(response.Body))); !strings.Contains(body, want) {
			t.Errorf("%s has no %s: %s", path, want, body)
		}
	}
}

func TestLimitsMustBePositive(t *testing.T) {
	for _, name := range []string{"-calls-max", "-bytes-max", "-sessions-max"} {
		if _, err := parseOptions([]string{name, "0"}); err == nil || !strings.Contains(err.Error(), name+" 0, want") {
			t.Errorf("%s 0: %v", name, err)
		}
	}
}

func TestChildEndsWithItsInput(t *testing.T) {
	var peers []string
	for range 3 {
		silent := must(net.Listen("tcp", "127.0.0.1:0"))
		defer silent.Close()
		peers = append(peers, silent.Addr().String())
	}
	child := exec.Command(must(os.Executable()), "-child", "-dir", t.TempDir(),
		"-listen", "127.0.0.1:0", "-raft", "127.0.0.1:0", "-join", strings.Join(peers, ","))
	if output, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}

func TestPlainListenerStaysOnLoopback(t *testing.T) {
	for _, address := range []string{"", ":0", "0.0.0.0:0", "[::]:0"} {
		if _, err := listen(address, engine.Config{}); err == nil || !strings.Contains(err.Error(), "-insecure") {
			t.Errorf("%q: %v", address, err)
		}
	}
}

func TestTLSRequiresATrustedClient(t *testing.T) {
	selfSigned := func() (string, []tls.Certificate) {
		public, key, err := ed25519.GenerateKey(nil)
		check(t, err)
		c := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
		text := slices.Concat(
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, c, c, public, key))}),
			pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}))
		file := filepath.Join(t.TempDir(), "all.pem")
		check(t, os.WriteFile(file, text, 0o600))
		return file, []tls.Certificate{must(tls.X509KeyPair(text, text))}
	}
	file, trusted := selfSigned()
	_, unknown := selfSigned()
	creds := must(loadCredentials(&engine.TLS{Certificate: file, Key: file, Authorities: file}))
	for name, certificates := range map[string][]tls.Certificate{"trusted": trusted, "unknown": unknown, "none": nil} {
		client, server := net.Pipe()
		go io.Copy(io.Discard, tls.Client(client, &tls.Config{Certificates: certificates, InsecureSkipVerify: true, NextProtos: []string{"h2"}}))
		if _, _, err := creds.ServerHandshake(server); (err == nil) != (name == "trusted") {
			t.Errorf("%s: %v", name, err)
		}
		server.Close()
	}
}
