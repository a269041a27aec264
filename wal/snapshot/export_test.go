package snapshot

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

const exportDir = "backup/monday"

// exported returns a file system with an export, and its content.
func exported(t testing.TB) (mem *vfs.Mem, s *Store, info Info, state []byte) {
	t.Helper()
	mem = vfs.NewMem()
	s = open(t, testConfig(mem))
	state = stateOf(2, 5_000)
	info = mustTake(t, s, Meta{Base: baseAt(3, 900), Sessions: []byte("sessions")}, state)
	if err := s.Export(info, mem, exportDir); err != nil {
		t.Fatal(err)
	}
	return mem, s, info, state
}

// TestExport checks that an export survives a power failure, and can become a snapshot of another
// cluster.
func TestExport(t *testing.T) {
	t.Parallel()
	mem, _, info, state := exported(t)
	r, err := OpenExport(mem.Crash(vfstest.LoseAll()), exportDir)
	if err != nil {
		t.Fatal(err)
	}
	cluster, group := r.Cluster()
	if string(r.Sessions()) != "sessions" || r.Info().ID() != info.ID() || cluster != "demo" || group != 7 {
		t.Fatalf("%+v of group %d of %q", r.Info(), group, cluster)
	}
	cfg := testConfig(mem)
	cfg.Cluster, cfg.Group, cfg.Dir = "other", 1, "imported"
	to := open(t, cfg)
	base := codec.LogBase{ID: codec.LogID{Index: 1}}
	base.Membership = codec.MembershipRecord{ID: base.ID, Membership: codec.NewMembership(codec.OneLeaderPerTerm, codec.Node{ID: 9})}
	w, err := to.Create(Meta{Base: base, Sessions: r.Sessions()})
	if err == nil {
		_, err = io.Copy(w, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	if info, err = w.Commit(); err != nil || info.Base.ID != base.ID {
		t.Fatalf("%+v, %v", info, err)
	}
	checkContent(t, open(t, cfg), info, []byte("sessions"), state)
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// TestExportRefused checks that an export overwrites nothing, and that damaged or missing snapshots
// can't be exported.
func TestExportRefused(t *testing.T) {
	t.Parallel()
	mem, s, info, _ := exported(t)
	if err := s.Export(info, mem, exportDir); !errors.Is(err, fs.ErrExist) {
		t.Errorf("export over an export: %v", err)
	}
	if r, err := OpenExport(mem, exportDir); err != nil || r.Close() != nil {
		t.Errorf("the first export afterwards: %v", err)
	}
	if err := s.Export(Info{Base: baseAt(3, 901)}, mem, "backup/tuesday"); !errors.Is(err, ErrNotHeld) {
		t.Errorf("export of nothing: %v", err)
	}
	if err := vfstest.Flip(mem, s.path(snapshotName(info.ID())), info.Size/2, 1); err != nil {
		t.Fatal(err)
	}
	if err := s.Export(info, mem, "backup/wednesday"); !errors.Is(err, codec.ErrCorrupt) {
		t.Errorf("export of a damaged snapshot: %v", err)
	}
	if names, err := mem.ReadDir("backup/wednesday"); err != nil || len(names) > 0 {
		t.Errorf("left over %v, %v", names, err)
	}
	if _, err := OpenExport(mem, "backup/wednesday"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("open of an empty directory: %v", err)
	}
}

// overtaken is a file system on which something happens right after a directory was listed.
type overtaken struct {
	vfs.FS
	afterListing func()
}

func (o overtaken) ReadDir(name string) ([]string, error) {
	defer o.afterListing()
	return o.FS.ReadDir(name)
}

// TestTwoExportsIntoOneDirectory: both find the directory empty, and the loser spares the winner's
// files.
func TestTwoExportsIntoOneDirectory(t *testing.T) {
	t.Parallel()
	mem, s, info, _ := exported(t)
	const dir = "backup/tuesday"
	loser := overtaken{mem, func() {
		if err := s.Export(info, mem, dir); err != nil {
			t.Errorf("the winner: %v", err)
		}
	}}
	if err := s.Export(info, loser, dir); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the loser: %v, want fs.ErrExist", err)
	}
	if r, err := OpenExport(mem, dir); err != nil || r.Close() != nil {
		t.Errorf("the winner's export afterwards: %v", err)
	}
}

// TestExportCut makes each operation fail, and cuts the power. An export is complete or does not
// exist.
func TestExportCut(t *testing.T) {
	t.Parallel()
	for n := 1; ; n++ {
		mem := vfs.NewMem()
		s := open(t, testConfig(mem))
		info := mustTake(t, s, Meta{Base: baseAt(3, 900)}, stateOf(2, 5000))
		fault, done := vfstest.NewFault(mem), 0
		fault.InjectIf(vfstest.OpWrite, func() bool { done++; return done == n }, vfstest.Short, syscall.ENOSPC)
		whole := func(fsys vfs.FS) bool {
			r, err := OpenExport(fsys, exportDir)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				t.Fatal(err)
			}
			return err == nil && r.Close() == nil
		}
		fault.Before(func(vfstest.Op, string) {
			for seed := range uint64(6) {
				whole(mem.Crash(vfstest.RandomCrash(seed)))
			}
		})
		err := s.Export(info, fault, exportDir)
		if (err == nil) != whole(mem) || err != nil && !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("write %d: %v, whole %v", n, err, whole(mem))
		}
		if err == nil {
			if n < 5 || !whole(mem.Crash(vfstest.LoseAll())) {
				t.Fatalf("%d writes, or not durable", n)
			}
			return
		}
	}
}

// TestExportDamaged checks that an export is verified completely when it is opened.
func TestExportDamaged(t *testing.T) {
	t.Parallel()
	mem, _, info, _ := exported(t)
	manifest, err := vfs.ReadFile(mem, exportDir+"/"+manifestName, nil)
	if err != nil {
		t.Fatal(err)
	}
	write := func(b []byte) {
		f, err := mem.OpenFile(exportDir+"/"+manifestName, os.O_TRUNC|os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt(b, 0)
		}
		if err != nil || f.Close() != nil {
			t.Fatal(err)
		}
	}
	replaced := func(old, new string) []byte {
		if !bytes.Contains(manifest, []byte(old)) {
			t.Fatalf("no %s in %s", old, manifest)
		}
		return bytes.Replace(manifest, []byte(old), []byte(new), 1)
	}
	for name, c := range map[string]struct {
		b    []byte
		want error
	}{
		"nothing":               {nil, codec.ErrCorrupt},
		"half of it":            {manifest[:len(manifest)/2], codec.ErrCorrupt},
		"another index":         {replaced(`"index": 900`, `"index": 901`), codec.ErrCorrupt},
		"another hash":          {replaced(`"sha256": "`, `"sha256": "0`), codec.ErrCorrupt},
		"a file elsewhere":      {replaced(`"state.snapshot"`, `"../../node/secret"`), codec.ErrCorrupt},
		"an unknown field":      {replaced(`"group"`, `"more": 1, "group"`), codec.ErrCorrupt},
		"a later format":        {replaced(`"format": 1`, `"format": 2`), codec.ErrVersion},
		"more than it may have": {append([]byte(strings.Repeat(" ", manifestBytesMax)), manifest...), codec.ErrCorrupt},
	} {
		write(c.b)
		if _, err := OpenExport(mem, exportDir); !errors.Is(err, c.want) {
			t.Errorf("a manifest with %s: %v", name, err)
		}
	}
	write(manifest)
	for at := int64(0); at < info.Size; at += 61 {
		if err := vfstest.Flip(mem, exportDir+"/"+exportName, at, 2); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenExport(mem, exportDir); !damage(err) {
			t.Errorf("damaged at %d: %v", at, err)
		}
		if err := vfstest.Flip(mem, exportDir+"/"+exportName, at, 2); err != nil {
			t.Fatal(err)
		}
	}
	if err := mem.Remove(exportDir + "/" + exportName); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenExport(mem, exportDir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an export without its file: %v", err)
	}
}

func TestExportOfAClusterWhoseNameIsNotUTF8(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	cfg := testConfig(mem)
	cfg.Cluster = "z\xfc\xfcrich"
	s := open(t, cfg)
	if err := s.Export(mustTake(t, s, Meta{Base: baseAt(3, 900)}, []byte("state")), mem, exportDir); err != nil {
		t.Fatal(err)
	}
	r, err := OpenExport(mem, exportDir)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if cluster, _ := r.Cluster(); cluster != cfg.Cluster {
		t.Errorf("it is of cluster %q, want %q", cluster, cfg.Cluster)
	}
}

// TestLargeSessionsAreAllocatedOnce: a small file can hold a table of a gigabyte.
func TestLargeSessionsAreAllocatedOnce(t *testing.T) {
	t.Parallel()
	r, chunk := Reader{info: Info{SessionsBytes: 40 << 20}}, make([]byte, 1<<20)
	for range 24 {
		r.keepSessions(chunk)
	}
	if len(r.sessions) != 24<<20 || cap(r.sessions) != 40<<20 {
		t.Errorf("it has %d bytes and room for %d, want 24 and 40 MiB", len(r.sessions), cap(r.sessions))
	}
}
