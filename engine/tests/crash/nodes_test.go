package crash

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// layout says where three nodes have their data and listen.
type layout struct {
	Dirs      []string
	Addresses []string
	Seed      uint64
}

func newLayout(t *testing.T, r *rand.Rand) layout {
	t.Helper()
	return layout{Dirs: nodeDirs(t.TempDir()), Addresses: loopback.Addresses(t, 3), Seed: r.Uint64()}
}

func nodeConfig(node codec.NodeID, seed uint64) engine.Config {
	return engine.Config{
		NodeID: node, ClusterID: clusterID, Seed: seed + uint64(node),
		ElectionTimeoutMin: 100 * time.Millisecond, ElectionTimeoutMax: 200 * time.Millisecond, HeartbeatInterval: 20 * time.Millisecond,
		SegmentBytes: segmentBytes, RecentBytesMax: 64 << 10,
	}
}

// openNodes opens a cluster on its directories, and initializes it if it is new.
func openNodes(l *layout, logger *slog.Logger) (*seats, []*machine, error) {
	s := new(seats)
	var machines []*machine
	var members []codec.Node
	for i, dir := range l.Dirs {
		cfg := nodeConfig(codec.NodeID(i+1), l.Seed)
		cfg.Dir, cfg.Listen, cfg.Logger = dir, l.Addresses[i], logger
		cfg.Compression = codec.Compression(l.Seed % 3)
		m := newMachine()
		n, err := engine.Open(cfg, m)
		if err != nil {
			return s, machines, fmt.Errorf("open node %d: %w", cfg.NodeID, err)
		}
		s[i].Store(n)
		machines = append(machines, m)
		members = append(members, codec.Node{ID: cfg.NodeID, Address: l.Addresses[i]})
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for i := range s {
		err := s[i].Load().Initialize(ctx, codec.NewMembership(codec.SeveralLeadersPerTerm, members...))
		if err != nil && !errors.Is(err, engine.ErrInitialized) {
			return s, machines, fmt.Errorf("initialize node %d: %w", i+1, err)
		}
	}
	return s, machines, nil
}

func (s *seats) close() (err error) {
	for i := range s {
		if n := s[i].Load(); n != nil {
			err = errors.Join(err, n.Close())
		}
	}
	return err
}

func nodeDirs(folder string) []string {
	var dirs []string
	for i := range 3 {
		dirs = append(dirs, filepath.Join(folder, fmt.Sprint("node", i+1)))
	}
	return dirs
}
