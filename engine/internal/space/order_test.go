package space

import (
	"io/fs"
	"log/slog"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

const (
	asideFile = "data/damaged-20260102T030405Z/wal/00000000000000000001"
	tornFile  = "data/wal/00000000000000000009.4096-1.broken"
	badFile   = "snapshots/1/00000000000000000005-00000000000000000001-00000000000000000001-0123456789abcdef.snapshot.1.broken"
)

// foreign are files of an operator, whose names resemble those of a node.
var foreign = []string{"data/damaged-for-support.tar.gz", "data/wal/notes.broken", "snapshots/1/copy.broken"}

// volumes has the free space of each directory. Those with the same share a volume.
type volumes struct{ data, log, snapshots int64 }

// disk has one of each thing that can give way, and records in which order they do.
type disk struct {
	vfs.FS
	free  volumes
	freed []string
}

func (d *disk) FreeBytes(dir string) (int64, error) {
	switch {
	case strings.HasPrefix(dir, "snapshots"):
		return d.free.snapshots, nil
	case strings.HasPrefix(dir, "data/wal"):
		return d.free.log, nil
	}
	return d.free.data, nil
}

func (d *disk) Remove(name string) error {
	if slices.Contains(append([]string{asideFile, tornFile, badFile}, foreign...), name) {
		d.once(name)
	}
	return d.FS.Remove(name)
}

func (d *disk) once(what string) bool {
	if slices.Contains(d.freed, what) {
		return false
	}
	d.freed = append(d.freed, what)
	return true
}

func (d *disk) FreeDeleted() bool       { return d.once("deleted") }
func (d *disk) DeleteUnreachable() bool { return d.once("unreachable") }
func (d *disk) DeleteOlder() bool       { return d.once("older") }
func (d *disk) GiveWay() bool           { return d.once("unfinished") }
func (d *disk) Folder() string          { return "snapshots/1" }

func newDisk(t *testing.T, free volumes) (*disk, *Order) {
	t.Helper()
	d := &disk{FS: vfs.NewMem(), free: free}
	for _, name := range append([]string{asideFile, tornFile, badFile}, foreign...) {
		if err := vfs.MkdirAll(d, path.Dir(name), fs.ModePerm); err != nil {
			t.Fatal(err)
		}
		if _, err := d.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return d, &Order{
		Log: Place{d, "data/wal"}, Snapshots: Place{d, "snapshots"}, Roots: []Place{{d, "data"}, {d, "snapshots"}},
		Data: Place{d, "data"}, LogWriteBytes: 8 << 20,
		Groups:     []Group{d},
		FreeSpares: func() bool { return d.once("spares") },
		PurgeKept:  func() bool { return d.once("kept log") },
		Logger:     slog.New(slog.DiscardHandler),
	}
}

func TestOrder(t *testing.T) {
	t.Parallel()
	unneeded := []string{"spares", "deleted", "unreachable", asideFile, tornFile, badFile, "older"}
	for name, x := range map[string]struct {
		free    func(*Order) bool
		volumes volumes
		want    []string
	}{
		"for the log":    {(*Order).ForLog, volumes{}, slices.Concat(unneeded, []string{"unfinished"})},
		"for a snapshot": {(*Order).ForSnapshot, volumes{}, slices.Concat(unneeded, []string{"kept log"})},
		"for a start":    {(*Order).ForOpen, volumes{}, slices.Concat(unneeded, []string{"unfinished"})},

		"for the log, with snapshots on another volume": {
			(*Order).ForLog, volumes{snapshots: 1 << 30}, []string{"spares", asideFile, tornFile}},
		"for a snapshot, with the log on a smaller volume": {
			(*Order).ForSnapshot, volumes{10 << 20, 10 << 20, 20 << 20},
			[]string{"deleted", "unreachable", badFile, "older"}},
		"for the log's small files, with its segments on another volume": {
			(*Order).ForLog, volumes{0, 1 << 30, 2 << 30}, []string{asideFile}},
		"for the log, with both of its volumes full": {
			(*Order).ForLog, volumes{0, 4 << 20, 2 << 30}, []string{asideFile, "spares", tornFile}},
		"for a start that has failed on some other volume": {(*Order).ForOpen, volumes{1 << 30, 1 << 30, 1 << 30}, nil},
	} {
		d, o := newDisk(t, x.volumes)
		for calls := 1; x.free(o); calls++ {
			if len(d.freed) != calls {
				t.Fatalf("%s: %d calls have freed %v, want one thing each", name, calls, d.freed)
			}
		}
		if !slices.Equal(d.freed, x.want) {
			t.Errorf("%s: freed %v, want %v", name, d.freed, x.want)
		}
	}
}
