package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/examples/events/pebblestate"
)

// counters is the state machine. Each entry is the name of a counter to increment.
type counters struct{ *pebblestate.Store }

func (c counters) Apply(entries []engine.Entry, results []engine.Result) error {
	return c.Update(entries[len(entries)-1].ID, func(b *pebblestate.Batch) error {
		for i, entry := range entries {
			n := count(&b.View, entry.Data) + 1
			b.Set(entry.Data, binary.AppendUvarint(nil, n))
			results[i].Data = fmt.Appendln(nil, n)
		}
		return nil
	})
}

// StartSync lets writes continue while a snapshot syncs the database.
func (c counters) StartSync() (func() (engine.LogID, error), error) { return c.StartFlush() }

func count(v *pebblestate.View, name []byte) uint64 {
	value, _ := v.Get(name)
	n, _ := binary.Uvarint(value) // 0 for a missing key
	return n
}

func (c counters) get(ctx context.Context, node *engine.Raft, name []byte) (n uint64, err error) {
	if _, err := node.EnsureLinearizable(ctx); err != nil {
		return 0, err
	}
	err = c.Read(func(v *pebblestate.View) error {
		n = count(v, name)
		return nil
	})
	return n, err
}

// requestTimeout ends a request that would otherwise wait for as long as the cluster has no quorum.
// It also lets an overloaded leader refuse writes that would be late.
const requestTimeout = 5 * time.Second

func handler(node *engine.Raft, state counters) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/millrace/", admin.New(node, admin.Config{})) // for command millrace
	mux.HandleFunc("POST /{name}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		result, err := node.Submit(ctx, engine.Proposal{Data: []byte(r.PathValue("name")), Forward: true})
		respond(w, result.Data, err)
	})
	mux.HandleFunc("GET /{name}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		n, err := state.get(ctx, node, []byte(r.PathValue("name")))
		respond(w, fmt.Appendln(nil, n), err)
	})
	return mux
}

func respond(w http.ResponseWriter, body []byte, err error) {
	switch {
	case err == nil:
		w.Write(body)
	case engine.FateOf(err) == engine.FateNotDone: // safe to retry
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		http.Error(w, err.Error(), http.StatusGatewayTimeout)
	}
}

// run serves clients at the address api until ctx ends or the node fails.
func run(ctx context.Context, cfg engine.Config, dir, api string) (err error) {
	store, err := pebblestate.Open(filepath.Join(dir, "state"), nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }() // after the node
	cfg.Dir = filepath.Join(dir, "raft")
	node, err := engine.Open(cfg, counters{store})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()

	web := &http.Server{Addr: api, Handler: handler(node, counters{store}), ReadHeaderTimeout: 10 * time.Second}
	defer web.Close()
	requests, abort := context.WithCancel(context.Background())
	defer abort()
	web.BaseContext = func(net.Listener) context.Context { return requests }
	failed := make(chan error, 1)
	// Goroutine: serves clients; ends when web is closed.
	go func() { failed <- web.ListenAndServe() }()
	select {
	case err = <-failed:
	case <-node.Done():
	case <-ctx.Done():
	}
	// Answer the requests in progress, or their clients won't know whether they were counted.
	end, cancel := context.WithTimeout(context.Background(), 4*time.Second)
	defer cancel()
	// Goroutine: cancels the requests that still wait, so that they get a status; returns at once.
	defer time.AfterFunc(2*time.Second, abort).Stop()
	_ = web.Shutdown(end) // a stalled client is not a failure of the node
	return err
}

func main() {
	dir := flag.String("dir", "counter-data", "directory for this node's log and database")
	listen := flag.String("listen", "127.0.0.1:7001", "address for the other nodes")
	join := flag.String("join", "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003", "the -listen addresses of all nodes")
	api := flag.String("http", "127.0.0.1:8001", "address for clients")
	flag.Parse()

	nodes := strings.Split(*join, ",")
	cfg := engine.Config{
		ClusterID: "counters", Listen: *listen, Join: nodes, JoinExpect: len(nodes),
		Logger: slog.Default(),
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, cfg, *dir, *api); err != nil {
		log.Fatal(err)
	}
}
