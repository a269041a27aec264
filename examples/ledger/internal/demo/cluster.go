package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// timeout is how long the demo waits for an answer, or for a node.
const timeout = time.Minute

// Node is a node in a child process, and a client of only that node.
type Node struct {
	pb.LedgerClient
	Address string
	Conn    *client.Conn

	dir   string
	args  []string
	child *exec.Cmd
	ended chan struct{}
	pid   atomic.Int64 // of child, for other goroutines
}

// Cluster is three nodes.
type Cluster []*Node

// Start runs three nodes with data below dir and further flags, and waits for them. Call Close
// even if it fails.
func (c *Cluster) Start(ctx context.Context, dir string, flags ...string) error {
	addresses, err := freeAddresses(6)
	if err != nil {
		return err
	}
	peers := addresses[3:]
	for i, peer := range peers {
		n := &Node{Address: addresses[i], dir: filepath.Join(dir, fmt.Sprint(i+1))}
		n.args = []string{"-child", "-dir", n.dir, "-listen", n.Address, "-raft", peer, "-join", strings.Join(peers, ",")}
		n.args = append(n.args, flags...)
		if n.Conn, err = (Cluster{n}).Dial(); err != nil {
			return err
		}
		n.LedgerClient = pb.NewLedgerClient(n.Conn)
		if err := n.start(); err != nil {
			return errors.Join(err, n.Conn.Close())
		}
		*c = append(*c, n)
	}
	return c.awaitReady(ctx)
}

// Dial returns a connection to all nodes.
func (c Cluster) Dial() (*client.Conn, error) {
	return client.Dial(insecure.NewCredentials(), c.addresses()...)
}

func (c Cluster) addresses() (all []string) {
	for _, n := range c {
		all = append(all, n.Address)
	}
	return all
}

func (c Cluster) awaitReady(ctx context.Context) error {
	for _, n := range c {
		if err := n.awaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c Cluster) awaitReads(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, n := range c {
		if _, err := client.Repeat(ctx, n.GetBalances, &pb.GetBalancesRequest{Accounts: []uint32{0}}); err != nil {
			return fmt.Errorf("node %s did not catch up: %w", n.Address, err)
		}
	}
	return nil
}

// freeAddresses chooses ports below those that systems hand out. Any other socket could get one of
// those before its node listens there, or while the node is down.
func freeAddresses(n int) (addresses []string, err error) {
	const firstPort, ports = 10_000, 10_000
	for _, offset := range rand.Perm(ports) {
		var listener net.Listener
		if listener, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", firstPort+offset)); err != nil {
			continue
		}
		addresses = append(addresses, listener.Addr().String())
		listener.Close()
		if len(addresses) == n {
			return addresses, nil
		}
	}
	return nil, fmt.Errorf("fewer than %d free ports from %d: %w", n, firstPort, err)
}

// Close kills the nodes.
func (c *Cluster) Close() {
	for _, n := range *c {
		n.Conn.Close()
		n.Stop(os.Kill)
	}
}

// Leader waits until a node leads.
func (c Cluster) Leader(ctx context.Context) (*Node, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for sleep(ctx, 10*time.Millisecond) {
		for _, n := range c {
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			role, err := n.GetRole(attempt, &pb.GetRoleRequest{})
			cancel()
			if err == nil && role.Leader {
				return n, nil
			}
		}
	}
	return nil, fmt.Errorf("no node leads: %w", ctx.Err())
}

func (n *Node) logFile() string { return n.dir + ".log" }

func (n *Node) start() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(n.logFile(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	child := exec.Command(program, n.args...)
	child.Stderr = log
	// The system closes this pipe however this process ends, and the child then stops.
	if _, err := child.StdinPipe(); err != nil {
		return err
	}
	if err := child.Start(); err != nil {
		return err
	}
	n.child, n.ended = child, make(chan struct{})
	n.pid.Store(int64(child.Process.Pid))
	// Goroutine: reports the end of the child; Stop waits for it.
	go func() {
		child.Wait()
		close(n.ended)
	}()
	return nil
}

func (n *Node) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for sleep(ctx, 20*time.Millisecond) {
		attempt, stop := context.WithTimeout(ctx, time.Second)
		health, err := healthpb.NewHealthClient(n.Conn).Check(attempt, &healthpb.HealthCheckRequest{})
		stop()
		if err == nil && health.Status == healthpb.HealthCheckResponse_SERVING {
			return nil
		}
		select {
		case <-n.ended:
			cancel()
		default:
		}
	}
	log, _ := os.ReadFile(n.logFile())
	return fmt.Errorf("node %s did not become ready; its log:\n%s", n.Address, log)
}

// Stop sends a signal, and waits for the process to end.
func (n *Node) Stop(signal os.Signal) *os.ProcessState {
	n.child.Process.Signal(signal)
	<-n.ended
	return n.child.ProcessState
}

// Restart starts a stopped node, and waits until it has caught up.
func (n *Node) Restart(ctx context.Context) error {
	if err := n.start(); err != nil {
		return err
	}
	return n.awaitReady(ctx)
}

// Freeze suspends the process, which keeps its connections open. On Windows, it returns
// [errors.ErrUnsupported].
func (n *Node) Freeze() (thaw func() error, err error) {
	if !hasSignals {
		return nil, errors.ErrUnsupported
	}
	return func() error { return n.child.Process.Signal(thawSignal) }, n.child.Process.Signal(freezeSignal)
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
