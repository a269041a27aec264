package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// Node is a node in a child process, and a client of only that node.
type Node struct {
	pb.LedgerClient
	Address string
	Conn    *grpc.ClientConn

	dir   string
	args  []string
	child *exec.Cmd
	ended chan struct{}
}

// Cluster is three nodes.
type Cluster []*Node

// Start runs three nodes with data below dir, and waits for them. Call Close even if it fails.
func (c *Cluster) Start(ctx context.Context, dir string) error {
	addresses, err := freeAddresses(6)
	if err != nil {
		return err
	}
	peers := addresses[3:]
	for i, peer := range peers {
		n := &Node{Address: addresses[i], dir: filepath.Join(dir, fmt.Sprint(i+1))}
		n.args = []string{"-child", "-dir", n.dir, "-listen", n.Address, "-raft", peer, "-join", strings.Join(peers, ",")}
		if n.Conn, err = Dial(n.Address); err != nil {
			return err
		}
		n.LedgerClient = pb.NewLedgerClient(n.Conn)
		if err := n.start(); err != nil {
			return errors.Join(err, n.Conn.Close())
		}
		*c = append(*c, n)
	}
	for _, n := range *c {
		if err := n.awaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

func freeAddresses(n int) (addresses []string, err error) {
	for range n {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses, nil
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
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for sleep(ctx, 10*time.Millisecond) {
		for _, n := range c {
			if role, err := n.GetRole(ctx, &pb.GetRoleRequest{}); err == nil && role.Leader {
				return n, nil
			}
		}
	}
	return nil, fmt.Errorf("no node leads: %w", ctx.Err())
}

func (n *Node) start() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.Create(n.dir + ".log")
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
	// Goroutine: reports the end of the child; Stop waits for it.
	go func() {
		child.Wait()
		close(n.ended)
	}()
	return nil
}

func (n *Node) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for sleep(ctx, 20*time.Millisecond) {
		health, err := healthpb.NewHealthClient(n.Conn).Check(ctx, &healthpb.HealthCheckRequest{})
		if err == nil && health.Status == healthpb.HealthCheckResponse_SERVING {
			return nil
		}
		select {
		case <-n.ended:
			cancel()
		default:
		}
	}
	log, _ := os.ReadFile(n.dir + ".log")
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
