package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/engine/metrics"
)

const usage = `usage:
  kv serve -id N [flags]       run a node; kv serve -h lists the flags
  kv serve -join LIST [flags]  run a node that generates its ID and repairs itself
  kv get KEY                   print the newest value
  kv put KEY VALUE             set it
  kv cas KEY OLD VALUE         set it if it is OLD
  kv del KEY                   delete it
Commands that ask a node accept the flags -nodes, with the HTTP addresses to ask, and -timeout before their arguments.
Command millrace shows and changes the cluster.`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "kv:", inFlags.Replace(err.Error()))
		os.Exit(1)
	}
}

// inFlags replaces the engine's names of settings by the flags of this program.
var inFlags = strings.NewReplacer(
	"Config.ClusterID", "-cluster", "config: ClusterID", "-cluster", "config: JoinExpect", "-expect", "config: Join", "-join", "Config.Join", "-join",
	"config: MemberData", "-url", "config: Advertise", "-advertise", "the configured directory and cluster name", "-dir and -cluster",
	"the configured directory and node ID", "-dir and -id", "Certificate \"", "-cert \"", "Key \"", "-key \"", "Authorities \"", "-ca \"",
	"config: CallsMax", "-calls-max", "(CallsMax is", "(-calls-max is",
)

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 0:
		return fmt.Errorf("no command given, want one of these\n%s", usage)
	case slices.Contains([]string{"help", "-h", "-help", "--help"}, args[0]):
		fmt.Println(usage)
		return nil
	case args[0] == "serve":
		return serve(ctx, args[1:])
	}
	return call(ctx, args[0], args[1:])
}

// serve runs a node until ctx ends or the node stops itself.
func serve(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("kv serve", flag.ContinueOnError)
	id := flags.Uint64("id", 0, "node `id`, above 0; never reuse one with another data directory; with -join, the node can choose it, and has the defaults of node 1")
	cluster := flags.String("cluster", "kv", "`name` of the cluster, the same on all nodes")
	dir := flags.String("dir", "", "data `directory` (default kv-data/ID)")
	listen := flags.String("listen", "", "`address` for the other nodes (default 127.0.0.1:7000+ID)")
	advertise := flags.String("advertise", "", "`address` at which the other nodes reach this one, if that is not -listen")
	httpAddress := flags.String("http", "", "`address` for clients (default 127.0.0.1:8000+ID)")
	url := flags.String("url", "", "`URL` at which clients reach this node, such as http://10.0.0.1:8001, for the other nodes to tell command millrace")
	probes := flags.String("probes", "", "another `address` for /readyz and /livez alone, without TLS, for probes that have no certificate")
	names := flags.String("names", "", "`hosts`, NAME,..., that clients may use for this node besides its IP addresses and localhost")
	files := certificateFlags(flags)
	insecure := flags.Bool("insecure", false, "allow addresses beyond loopback without TLS, although anyone who reaches them can read and change everything")
	first := flags.String("init", "", "`nodes` of a new cluster, ID=ADDRESS,...; needed on one of them, which forms the cluster once all run")
	join := flags.String("join", "", "`addresses` of all nodes, HOST:PORT,..., instead of -init; the same command then starts every node")
	expect := flags.Int("expect", 0, "`number` of nodes that form a new cluster, with -join")
	every := flags.Uint64("snapshot-entries", 10000, "`entries` between two snapshots, and kept in the log for nodes that were away; 0: by size, for a large state")
	callsMax := flags.Int("calls-max", 0, "`number` of writes and reads in progress, such as 2048, beyond which requests get status 503 at once; 0: no limit")
	clientsMax := flags.Int("clients-max", 4096, "`number` of client connections, beyond which a new one replaces an idle one or is closed")
	if err := flags.Parse(args); err != nil {
		return err
	}
	switch {
	case flags.NArg() > 0 || *id == 0 && *join == "":
		return fmt.Errorf("-id %d and arguments %.100q, want an id above 0 and no arguments", *id, flags.Args())
	case *clientsMax < 1:
		return fmt.Errorf("-clients-max %d, want a number above 0", *clientsMax)
	case *first != "" && *join != "":
		return fmt.Errorf("-init %.100q and -join %.100q, want one of them", *first, *join)
	}
	number := cmp.Or(*id, 1)
	byDefault(dir, fmt.Sprint("kv-data/", number))
	byDefault(listen, fmt.Sprint("127.0.0.1:", 7000+number))
	byDefault(httpAddress, fmt.Sprint("127.0.0.1:", 8000+number))
	var members []engine.Node
	if *first != "" {
		var err error
		if members, err = engine.ParseNodes(*first); err != nil {
			return fmt.Errorf("-init: %w", err)
		}
	}
	secure := *files != engine.TLS{}
	completeFiles(files)
	clients, err := clientAddress(*httpAddress, *insecure || secure)
	if err != nil {
		return err
	}

	host, _, _ := net.SplitHostPort(*httpAddress) // valid, as clientAddress has found
	named, _, _ := net.SplitHostPort(*advertise)  // engine.Open checks it
	called := strings.FieldsFunc(*names+","+host+","+named, isComma)

	store := new(store)
	cfg := engine.Config{
		NodeID: engine.NodeID(*id), ClusterID: *cluster, Dir: *dir, Listen: *listen, Advertise: *advertise, Insecure: *insecure,
		Join: strings.FieldsFunc(*join, isComma), JoinExpect: *expect, MemberData: *url, CallsMax: *callsMax,
		Snapshot: engine.SnapshotPolicy{Entries: *every}, Keep: engine.LogKeep{Entries: int64(*every)},
		Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	}
	var protected *tls.Config
	if secure {
		cfg.TLS = files
		if protected, err = admin.TLS(cfg); err != nil {
			return err
		}
	}
	collector := metrics.NewCollector(&cfg)
	node, err := engine.Open(cfg, store)
	if err != nil {
		return err
	}
	collector.Attach(node)
	prometheus.MustRegister(collector)
	tasks, ctx := errgroup.WithContext(ctx)
	ctx, stop := context.WithCancel(ctx)
	// Goroutine: serves clients until ctx ends or the node stops; awaited below.
	tasks.Go(func() error {
		defer stop()
		return answerClients(ctx, clients, &server{node, store, called}, protected, *clientsMax)
	})
	if *probes != "" {
		// Goroutine: serves probes until ctx ends; awaited below.
		tasks.Go(func() error { return answerProbes(ctx, *probes, node) })
	}
	if len(members) > 0 {
		// Goroutine: forms the cluster, unless ctx ends first; awaited below.
		tasks.Go(func() error { return form(ctx, node, members) })
	}
	err = tasks.Wait()
	return errors.Join(err, node.Close())
}

// form creates the cluster of -init once all its nodes run, unless this node has a cluster by then.
// A node that is down may have the data, and only a node that runs can reject one that has lost its
// disk. Without the wait, two empty nodes would form a new cluster beside the real one.
func form(ctx context.Context, node *engine.Raft, members []engine.Node) error {
	retry := time.NewTicker(100 * time.Millisecond)
	defer retry.Stop()
	isDown := func(n engine.Node) bool { return n.ID != node.NodeID() && !listens(ctx, n.Address) }
	var awaited engine.NodeID
	for len(node.Membership().Nodes) == 0 {
		i := slices.IndexFunc(members, isDown)
		if i < 0 {
			err := node.Initialize(ctx, engine.NewMembership(members...))
			if errors.Is(err, engine.ErrInitialized) || ctx.Err() != nil {
				return nil
			}
			return err
		}
		if members[i].ID != awaited {
			awaited = members[i].ID
			fmt.Fprintf(os.Stderr, "kv: -init waits for node %d at %s\n", awaited, members[i].Address)
		}
		select {
		case <-retry.C:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// listens reports whether an address accepts connections.
func listens(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}

// probesMax is the number of connections for -probes. They fit into the file descriptors that
// [clientsPossible] reserves.
const probesMax = 16

// answerProbes serves the probes on a port of their own until ctx ends. They show nothing of the
// data, so any address will do.
func answerProbes(ctx context.Context, address string, node *engine.Raft) error {
	mux := http.NewServeMux()
	handleProbes(mux, node)
	web := newWebServer(mux, probesMax)
	web.Addr = address
	// Goroutine: closes the server; returns at once.
	defer context.AfterFunc(ctx, func() { _ = web.Close() })()
	if err := web.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("-probes %.100q: %w", address, err)
	}
	return nil
}

func isComma(r rune) bool { return r == ',' }

func byDefault(value *string, text string) {
	if *value == "" {
		*value = text
	}
}

// answerClients serves HTTP, with TLS unless protected is nil, until ctx ends or the node stops. It
// then completes the requests in progress.
func answerClients(ctx context.Context, address *net.TCPAddr, s *server, protected *tls.Config, clientsMax int) error {
	listener, err := net.ListenTCP("tcp", address)
	if err != nil {
		return err
	}
	if possible := clientsPossible(descriptorsMax()); clientsMax > possible {
		fmt.Fprintf(os.Stderr, "kv: too few file descriptors for -clients-max %d, using %d; raise ulimit -n\n", clientsMax, possible)
		clientsMax = possible
	}
	web, scheme, serve := newWebServer(s.handler(), clientsMax), "http", (*http.Server).Serve
	requests, abort := context.WithCancel(context.Background())
	defer abort()
	web.BaseContext = func(net.Listener) context.Context { return requests }
	if protected != nil {
		web.TLSConfig, scheme = protected, "https"
		serve = func(web *http.Server, on net.Listener) error { return web.ServeTLS(on, "", "") }
	}
	fmt.Printf("node %d: peers at %s, clients at %s://%s\n", s.node.NodeID(), s.node.Addr(), scheme, listener.Addr())
	served := make(chan error, 1)
	// Goroutine: serves HTTP requests; ends when the node does.
	go func() { served <- serve(web, listener) }()
	select {
	case err = <-served:
	case <-s.node.Done():
	case <-ctx.Done():
	}
	return errors.Join(err, shutDown(web, abort))
}
