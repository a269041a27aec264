package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/node"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/wal"
)

func nodeCommand(stdout, stderr io.Writer) *cobra.Command {
	var file, network string
	var insecure, programs bool
	c := &cobra.Command{
		Use:   "node --config FILE",
		Short: "Run one node of a cluster, for \"run --connect\" from another machine",
		Long: `Run one node of a cluster. Start one on each machine, each with its own file, and then run the clients on another machine:

  cluster_benchmark run PROFILE --connect HOST:PORT,HOST:PORT,HOST:PORT

with the "clients" address of every node; the first one is made the leader. --hosts does all of this over ssh.
Runs can follow one another; a second one at the same time is refused. At the end of each run the
safety check asks every node for the writes that it has applied.

FILE is YAML:

` + indent(node.Example) + `
Numbers are decimal, as in profiles: 010 is 10. More keys:

  library       ` + strings.Join(setting.LibrariesWithNodes(), ", ") + `: run a node of that library, as "peers"
                sets it up; "run --connect" then measures it. Such a node needs an empty directory, and has only front_end of the keys below.
  net           tcp, gnet, tls or gnet-tls, the same on all nodes; by default tcp. gnet reads from peers in an event loop. The last two
                need a certificate, and a certificate adds TLS to the first two
  wal_backend   direct or tidwall: the log implementation, with store wal; by default direct
  wal_writes    auto, direct, buffered or no-io-uring: how the log writes to the disk, with store wal; by default auto
  front_end     goroutines or gnet: how a node in Go serves its clients; by default goroutines. gnet suits thousands of connections, and has no TLS
  stages        on or off: measure the stages of writes; by default on
  http          host:port for /metrics (Prometheus), /readyz and /livez, which answer 200, or 503 and the reason; by default none
  certificate, key, authorities
                PEM files for mutual TLS with peers and clients; docs/security.md says what they must name. A run then needs --identity,
                one file with all three for a client.

Without certificates nothing is authenticated and nothing is encrypted: anyone who reaches the ports can destroy the cluster. Addresses beyond
loopback then need --insecure or the key "insecure". For http they always do.

A node of this engine that is restarted with its directory applies its log again and continues. To start over, remove the directories of all nodes. All machines
need the same build.

A node prints when it is ready; one of this engine also when the leader changes.
Standard error has warnings about unreachable or rejected peers, rejected clients and
certificates that expire soon. Ctrl-C, SIGTERM or a closed terminal closes it. Exit codes: 0; 1 if the node failed; 2 if its configuration can't be
used, or another process has one of its addresses or the directory.`,
		Example: `  cluster_benchmark node --config node-1.yaml --insecure
  cluster_benchmark run durable --connect 10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101`,
		Args: arguments(0, 0, "no argument"),
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := cleanup.Context(c.Context())
			defer stop()
			cfg, err := readNodeConfig(file, insecure)
			if err != nil {
				return err
			}
			cfg.Net = cmp.Or(network, cfg.Net)
			if err := cfg.CheckNet(); err != nil {
				return asUsage(err)
			}
			switch {
			case programs && cfg.Library != "":
				fmt.Fprintln(stdout, setting.ProgramOf(cfg.Library))
				return nil
			case programs:
				return nil
			case cfg.Library != "":
				return runLibraryNode(ctx, cfg, stdout)
			}
			cfg.Log = slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
			return runNode(ctx, cfg, stdout)
		},
	}
	c.Flags().SortFlags = false
	addPath(c, &file, "config", "FILE", "a YAML file", "the node's configuration, a YAML file")
	c.Flags().BoolVar(&insecure, "insecure", false, "allow addresses beyond loopback without TLS")
	c.Flags().StringVar(&network, "net", "", "network between nodes, instead of the file's: "+strings.Join(setting.SocketNets(), ", "))
	c.Flags().BoolVar(&programs, "programs", false, "print the program around another library that this node needs, and run nothing")
	return c
}

func indent(text string) string {
	return "  " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n  ") + "\n"
}

func readNodeConfig(file string, insecure bool) (node.Config, error) {
	if file == "" {
		return node.Config{}, usagef("node: no --config, want a YAML file")
	}
	data, err := setting.ReadFile(file, setting.YAMLBytesMax)
	if err != nil {
		return node.Config{}, usagef("--config %s: %v, want a YAML file", brief.Value(file), cause(err))
	}
	cfg, err := node.ParseConfig(file, data, insecure)
	if err != nil {
		return cfg, usagef("%v", err)
	}
	return cfg, nil
}

// runNode runs a node until ctx ends or it fails.
func runNode(ctx context.Context, cfg node.Config, stdout io.Writer) error {
	debug.SetGCPercent(measure.GCPercent)
	n, err := node.Open(cfg, result.ThisBuild())
	if engine.ClassOf(err) == engine.ClassRefused { // it would be again
		return usagef("node %d: %v", cfg.Node, err)
	}
	if err != nil {
		return fmt.Errorf("node %d: %w", cfg.Node, err)
	}
	sayReady(stdout, cfg, node.Ready{Peers: n.About().Peers, Clients: n.Addr()})
	if at := n.HTTP(); at != "" {
		fmt.Fprintf(stdout, "node %d has its metrics at http://%s/metrics\n", cfg.Node, at)
	}
	err = n.OnLeader(func(leader codec.NodeID) {
		switch {
		case ctx.Err() != nil: // it is closing, and says that
		case leader == 0:
			fmt.Fprintf(stdout, "node %d knows of no leader\n", cfg.Node)
		default:
			fmt.Fprintf(stdout, "node %d: node %d leads\n", cfg.Node, leader)
		}
	})
	if err == nil {
		select {
		case <-ctx.Done():
			fmt.Fprintf(stdout, "node %d is closing\n", cfg.Node)
		case <-n.Ended(): // Close says why
		}
	}
	if closeErr := n.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("node %d: %w", cfg.Node, err)
	}
	fmt.Fprintf(stdout, "node %d is closed\n", cfg.Node)
	return nil
}

func sayReady(stdout io.Writer, cfg node.Config, at node.Ready) {
	fmt.Fprintf(stdout, "node %d of %d of cluster %s is ready: peers %s, clients %s, log in %s\n",
		cfg.Node, len(cfg.Members), brief.Line(cfg.Cluster), at.Peers, at.Clients, brief.Line(cmp.Or(cfg.Dir, "memory")))
}

// runLibraryNode runs a node of another library, by its program, until ctx ends or it fails.
func runLibraryNode(ctx context.Context, cfg node.Config, stdout io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	program, err := findProgram(peersDir(self), setting.ProgramOf(cfg.Library))
	if err != nil {
		return usagef("library %s: %v", cfg.Library, err)
	}
	process, at, err := node.Command{Path: program, Args: []string{node.ChildCommand}}.Start(ctx, cfg)
	if err != nil && ctx.Err() != nil {
		return errInterrupted
	}
	if err != nil {
		return usagef("%v", err)
	}
	sayReady(stdout, cfg, at)
	select {
	case <-ctx.Done():
		fmt.Fprintf(stdout, "node %d is closing\n", cfg.Node)
	case <-process.Ended(): // Stop says why
	}
	if err := process.Stop(); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "node %d is closed\n", cfg.Node)
	return nil
}

// describeTimeout bounds the questions to all nodes.
const describeTimeout = 10 * time.Second

// connect sets library, number, store and log of the running nodes in the plan. Flags must agree
// with them.
func connect(ctx context.Context, plan *setting.Plan, given func(name string) bool) error {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	d, err := node.Describe(ctx, plan.Connect, plan.Identity)
	if _, ok := errors.AsType[*setting.ValueError](err); ok {
		return asUsage(err)
	}
	if err != nil {
		line := fmt.Sprintf("--connect %s: %s", strings.Join(plan.Connect, ","), strings.Join(strings.Fields(err.Error()), " "))
		if _, ok := errors.AsType[*node.ClusterError](err); ok {
			return usagef("%s", line)
		}
		return errors.New(line)
	}
	if d.Target != setting.Millrace {
		if given("target") || given("wal-backend") {
			return usagef("--connect %s: the nodes are of %s, want neither --target nor --wal-backend beside it", strings.Join(plan.Connect, ","), brief.Value(d.Target))
		}
		plan.Targets, d.WALBackend = []string{d.Target}, ""
	}
	decided := map[string]string{
		"nodes": fmt.Sprint(d.Nodes), "store": d.Store, "net": d.Net, setting.ProcessesName: "false",
		"wal-writes": cmp.Or(d.WALWrites, string(wal.WritesAuto)),
	}
	if d.WALBackend != "" {
		decided["wal-backend"] = d.WALBackend
	}
	return impose(plan, given, decided, "--connect, which is what the nodes are")
}
