package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/millrace/millrace/engine"
)

// settings are the flags.
type settings struct {
	id       uint64
	nodes    string
	join     bool
	cluster  string
	listen   string
	admin    string
	dir      string
	groups   int
	timeout  time.Duration
	insecure bool
}

// data returns the node's directory.
func (s *settings) data() string { return fmt.Sprintf("%s/%d", s.dir, s.id) }

func main() {
	var s settings
	flag.Uint64Var(&s.id, "id", 0, "`ID` of this node: one of those in -nodes")
	flag.StringVar(&s.nodes, "nodes", "1=127.0.0.1:7201,2=127.0.0.1:7202,3=127.0.0.1:7203", "`ID=HOST:PORT,...` of all nodes, where they reach each other")
	flag.BoolVar(&s.join, "join", false, "join a cluster that exists: wait without data until command millrace adds this node; -nodes then needs only this one")
	flag.StringVar(&s.cluster, "cluster", "redis", "`name` of the cluster, to which the number in -groups is added; a recovered one has another name than before")
	flag.StringVar(&s.listen, "listen", "", "`address` for clients (default 127.0.0.1:6378+ID)")
	flag.StringVar(&s.admin, "admin", "", "`address` for command millrace (default: the one in -nodes, with a port that is 1000 higher)")
	flag.StringVar(&s.dir, "dir", "redis-data", "`directory` for the data; each node has a folder there")
	flag.IntVar(&s.groups, "groups", 0, "`number` of Raft groups that the keys are spread over, the same on all nodes and for ever (default: that of the data, or one group)")
	flag.DurationVar(&s.timeout, "timeout", 2500*time.Millisecond, "how long a command may take, for example while a leader is elected; "+
		"set it below the timeout of your clients, which is often 3s: they might repeat a command that takes effect later")
	flag.BoolVar(&s.insecure, "insecure", false, "allow addresses beyond loopback, although anyone who reaches them can read and change everything")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if flag.NArg() > 0 {
		log.Fatalf("arguments %q, want only flags", flag.Args())
	}
	if err := run(ctx, s); err != nil {
		log.Fatal(err)
	}
}

// run runs a node until ctx ends or the node stops.
func run(ctx context.Context, s settings) error {
	node, err := open(ctx, s)
	if err != nil {
		return err
	}
	fmt.Printf("node %d: clients at %s\n", s.id, node.listener.Addr())
	return node.run()
}

// parseNodes parses -nodes, and returns the address of node id, too.
func parseNodes(text string, id uint64) (nodes []engine.Node, address string, err error) {
	if nodes, err = engine.ParseNodes(text); err != nil {
		return nil, "", fmt.Errorf("-nodes: %w", err)
	}
	i := slices.IndexFunc(nodes, func(n engine.Node) bool { return n.ID == engine.NodeID(id) })
	if i < 0 {
		return nil, "", fmt.Errorf("-id %d, want one of -nodes %s", id, text)
	}
	return nodes, nodes[i].Address, nil
}

// resolve returns the TCP address that a flag names for this node. Beyond loopback it requires
// -insecure, since neither clients nor nodes encrypt what they send, and this program has no
// passwords.
func resolve(name, text string, insecure bool) (*net.TCPAddr, error) {
	address, err := net.ResolveTCPAddr("tcp", text)
	if err == nil && !insecure && !address.IP.IsLoopback() {
		err = errors.New("other machines can reach it, and anyone there could read and change everything; use a loopback address, or set -insecure")
	}
	if err != nil {
		return nil, fmt.Errorf("%s %.100q: %w", name, text, err)
	}
	return address, nil
}

// listen listens at such an address.
func listen(name, text string, insecure bool) (net.Listener, error) {
	address, err := resolve(name, text, insecure)
	if err != nil {
		return nil, err
	}
	return net.ListenTCP("tcp", address)
}
