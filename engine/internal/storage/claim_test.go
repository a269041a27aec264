package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
)

// TestEmptyLogClaimsOnlyImports: an import of version 0.9 leaves a host with a snapshot, an empty
// log and no claim.
func TestEmptyLogClaimsOnlyImports(t *testing.T) {
	t.Parallel()
	members := codec.Membership{
		Mode: codec.SeveralLeadersPerTerm, Nodes: []codec.Node{{ID: 1, Address: "a:1"}}, Configs: []codec.VoterConfig{codec.MajorityConfig(1)},
	}
	imported, taken := origin.FirstOfImport(&members, 7), codec.LogID{Leader: codec.LeaderID{Term: 2, Node: 1}, Index: 9}
	for name, c := range map[string]struct {
		snapshots []codec.LogID // one for each group
		claims    int
	}{
		"no snapshot":              {nil, 1},
		"imports":                  {[]codec.LogID{imported, origin.Import(9)}, 1},
		"an import and a snapshot": {[]codec.LogID{imported, taken}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{
				WAL: wal.Config{Dir: t.TempDir(), ClusterID: "c", Node: 1}, Rules: Rules{TakesSnapshots: true},
				SnapshotDir: t.TempDir(), SnapshotLogger: slog.New(slog.DiscardHandler), Now: time.Now,
			}
			for i, id := range c.snapshots {
				writeSnapshot(t, &cfg, codec.GroupID(i+1), codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: id, Membership: members}})
			}
			s, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			claims, err := filepath.Glob(filepath.Join(cfg.SnapshotDir, datadir.ClaimPrefix+"*"))
			if err = errors.Join(err, s.Close()); err != nil || len(claims) != c.claims {
				t.Errorf("claims %q, %v; want %d", claims, err, c.claims)
			}
		})
	}
}

func writeSnapshot(t *testing.T, cfg *Config, group codec.GroupID, base codec.LogBase) {
	t.Helper()
	place := cfg.SnapshotPlace()
	store, err := snapshot.Open(snapshot.Config{FS: place.FS, Dir: filepath.Join(place.Dir, fmt.Sprint(group)), Cluster: cfg.WAL.ClusterID, Group: group})
	if err != nil {
		t.Fatal(err)
	}
	w, err := store.Create(snapshot.Meta{Base: base})
	if err == nil {
		_, err = w.Commit()
	}
	if err = errors.Join(err, store.Close()); err != nil {
		t.Fatal(err)
	}
}
