package snapshot

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// closedStore returns a directory with snapshots that end at entries 10, 20 and 30.
func closedStore(t *testing.T, fsys vfs.FS, newestStateless bool) Config {
	t.Helper()
	cfg := testConfig(fsys)
	cfg.Keep = 3
	s := open(t, cfg)
	mustTake(t, s, Meta{Base: baseAt(1, 10)}, stateAt(10))
	mustTake(t, s, Meta{Base: baseAt(1, 20)}, stateAt(20))
	if newestStateless {
		mustTake(t, s, Meta{Base: baseAt(1, 30), Stateless: true}, nil)
	} else {
		mustTake(t, s, Meta{Base: baseAt(1, 30)}, stateAt(30))
	}
	cfg.Keep = 0
	return cfg
}

func TestClosedStoreKeepsWhatANodeStartsFrom(t *testing.T) {
	t.Parallel()
	before := func(base codec.Index) func(Config) (Info, bool) {
		return func(cfg Config) (Info, bool) { return DeleteUnreachable(cfg, base) }
	}
	for name, x := range map[string]struct {
		free                        func(Config) (Info, bool)
		stateless, rotten, stranger bool
		want                        []codec.Index
	}{
		"a log that continues all":     {free: before(10)},
		"a log that continues two":     {free: before(20), want: []codec.Index{10}},
		"a log that continues none":    {free: before(99), want: []codec.Index{10, 20}},
		"another cluster's":            {free: before(99), stranger: true},
		"older ones":                   {free: DeleteOlder, want: []codec.Index{10, 20}},
		"older than a damaged one":     {free: DeleteOlder, rotten: true, want: []codec.Index{10}},
		"older than one without state": {free: DeleteOlder, stateless: true, want: []codec.Index{10}},
	} {
		mem := vfs.NewMem()
		cfg := closedStore(t, mem, x.stateless)
		if x.rotten {
			if err := vfstest.Flip(mem, filepath.Join(cfg.Dir, files(t, cfg, snapshotSuffix)[2]), 1500, 1); err != nil {
				t.Fatal(err)
			}
		}
		if x.stranger {
			cfg.Cluster = "other"
		}
		var got []codec.Index
		for info, ok := x.free(cfg); ok; info, ok = x.free(cfg) {
			got = append(got, info.Base.ID.Index)
		}
		if left := len(files(t, cfg, snapshotSuffix)); !slices.Equal(got, x.want) || left != 3-len(got) {
			t.Errorf("%s: deleted %v and left %d files, want to delete %v", name, got, left, x.want)
		}
	}
}

func TestSnapshotDeletedWhileTheStoreOpens(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	cfg := closedStore(t, mem, false)
	opening, fault := cfg, vfstest.NewFault(mem)
	opening.FS, opening.Keep = fault, 3
	fault.Before(func(_ vfstest.Op, name string) {
		if filepath.Ext(name) == snapshotSuffix {
			DeleteUnreachable(cfg, 20)
		}
	})
	if all := open(t, opening).List(); len(all) != 2 {
		t.Errorf("the store has %v, want the two that remain", all)
	}
}

// A process that is killed while it commits a snapshot can leave a name that is not durable. If
// DeleteOlder relied on that name, a power cut could take both snapshots.
func TestDeleteOlderAfterAKill(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	cfg := testConfig(fault)
	s := open(t, cfg)
	mustTake(t, s, Meta{Base: baseAt(1, 10)}, stateAt(10))

	// Continue as the next process would, between the rename and the sync of the directory.
	next := testConfig(mem)
	deleted := false
	fault.Before(func(o vfstest.Op, _ string) {
		if o != vfstest.OpSyncDir || len(files(t, next, snapshotSuffix)) < 2 {
			return
		}
		_, deleted = DeleteOlder(next)
		for seed := range uint64(32) {
			after := testConfig(mem.Crash(vfstest.Crash{Seed: seed, KeepName: 0.5}))
			if _, found := open(t, after).Newest(); !found {
				t.Errorf("seed %d: no snapshot is left", seed)
			}
		}
	})
	mustTake(t, s, Meta{Base: baseAt(1, 20)}, stateAt(20))
	if !deleted {
		t.Error("the older snapshot was not deleted")
	}
}
