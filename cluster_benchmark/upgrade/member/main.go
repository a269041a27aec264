package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal"
)

// Setup is the configuration of a node.
type Setup struct {
	ID                   codec.NodeID
	Dir, Listen, Clients string
	Backend              wal.Backend
	Compression          codec.Compression
	SessionsMax          int
	EntryTime            time.Duration
	EventLoops           int
	TLS                  *engine.TLS
	Join                 []string
	MemberData           string
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("member: %d arguments given, want a configuration", len(args))
	}
	var s Setup
	if err := json.Unmarshal([]byte(args[0]), &s); err != nil {
		return fmt.Errorf("member: %w", err)
	}
	ctx, end := context.WithCancel(context.Background())
	// Goroutine: ends the node; returns at the end of the standard input.
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // however it ends, nobody needs the node any more
		end()
	}()
	cfg := engine.Config{
		NodeID: s.ID, ClusterID: "upgrade", Dir: s.Dir, Listen: s.Listen, WALBackend: s.Backend, Compression: s.Compression,
		SessionsMax: s.SessionsMax, EntryTime: s.EntryTime, EventLoops: s.EventLoops,
		TLS: s.TLS, Join: s.Join, JoinExpect: len(s.Join), MemberData: s.MemberData,
		// Small, so that files end and snapshots have several pieces. Only the snapshots that a
		// test asks for purge the log.
		SegmentBytes: 16 << 10, SnapshotChunkBytes: 1 << 10, Snapshot: engine.SnapshotPolicy{Bytes: -1}, Keep: engine.LogKeep{Entries: -1},
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo})),
	}
	return member.Run(ctx, member.Config{Clients: s.Clients, Config: cfg})
}
