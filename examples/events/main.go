package main

import (
	"context"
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
	"github.com/millrace/millrace/examples/events/eventlog"
	"github.com/millrace/millrace/examples/events/pebblestate"
)

func main() {
	dir := flag.String("dir", "events-data", "directory for this node's log and database")
	listen := flag.String("listen", "127.0.0.1:7001", "address for the other nodes")
	join := flag.String("join", "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003", "the -listen addresses of all nodes, at least two")
	api := flag.String("http", "127.0.0.1:8001", "address for clients")
	insecure := flag.Bool("insecure", false, "permit addresses beyond loopback, although anyone who reaches them can read and change everything")
	flag.Parse()

	cfg := config(*listen, strings.Split(*join, ","))
	cfg.Insecure, cfg.Logger = *insecure, slog.Default()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, cfg, *dir, *api); err != nil {
		log.Fatal(err)
	}
}

func config(listen string, join []string) engine.Config {
	return engine.Config{ClusterID: "events", Listen: listen, Join: join, JoinExpect: len(join), EntryTime: time.Second}
}

// run serves clients until ctx ends or the node fails.
func run(ctx context.Context, cfg engine.Config, dir, api string) (err error) {
	listener, err := net.Listen("tcp", api)
	if err != nil {
		return err
	}
	if !cfg.Insecure && !listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		err := fmt.Errorf("-http %q: anyone who reaches it could read and expire all events; want a loopback address, or -insecure", api)
		return errors.Join(err, listener.Close())
	}
	s, err := open(cfg, dir)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	defer func() { err = errors.Join(err, s.close()) }()

	return s.serve(ctx, listener)
}

// stopGrace is how long the writes in progress may continue when the node is told to stop.
const stopGrace = 2 * time.Second

// serve serves clients until ctx ends or the node fails. It then answers the writes in progress.
func (s *server) serve(ctx context.Context, listener net.Listener) error {
	streams, endStreams := context.WithCancel(context.Background())
	defer endStreams()
	requests, abort := context.WithCancel(context.Background())
	defer abort()
	web := &http.Server{Handler: s.handler(streams), ReadHeaderTimeout: requestTimeout}
	web.BaseContext = func(net.Listener) context.Context { return requests }
	web.RegisterOnShutdown(endStreams) // consumers never finish by themselves
	served := make(chan error, 1)
	// Goroutine: serves clients; ends when web is closed below.
	go func() { served <- web.Serve(listener) }()
	select {
	case err := <-served:
		return errors.Join(err, web.Close())
	case <-s.node.Done():
	case <-ctx.Done():
	}
	// Goroutine: cancels the writes that still wait, so that they get a status; returns at once.
	defer time.AfterFunc(stopGrace, abort).Stop()
	end, cancel := context.WithTimeout(context.Background(), 2*stopGrace)
	defer cancel()
	_ = web.Shutdown(end) // a stalled client is not a failure of the node
	<-served
	return web.Close()
}

// open opens the database and then the node, each in its own part of dir.
func open(cfg engine.Config, dir string) (*server, error) {
	store, err := pebblestate.Open(filepath.Join(dir, "state"), nil)
	if err != nil {
		return nil, err
	}
	events := eventlog.Log{Store: store}
	cfg.Dir = filepath.Join(dir, "raft")
	node, err := engine.Open(cfg, events)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return &server{node, events}, nil
}

// close closes the node first, since it uses the database until then.
func (s *server) close() error { return errors.Join(s.node.Close(), s.events.Close()) }
