package wal

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
)

// helperFlag makes this test binary act as another process (see process_test.go).
const helperFlag = "-wal.helper"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == helperFlag {
		os.Exit(helperMain(os.Args[2:]))
	}
	leaks.VerifyTestMain(countingTests{m})
}

// countingTests runs the tests and, with -v, prints their syncs for docs/evidence.md.
type countingTests struct{ *testing.M }

// Run returns the exit code of the tests.
func (m countingTests) Run() int {
	code := m.M.Run()
	if c := &syncsCounted; testing.Verbose() && c.buffered.Load()+c.direct.Load() > 0 {
		fmt.Printf("syncs counted: %d buffered (%d through io_uring), %d direct (%d through io_uring)\n",
			c.buffered.Load(), c.bufferedRing.Load(), c.direct.Load(), c.directRing.Load())
	}
	return code
}

// syncCounts counts syncs by the path that the log reports.
type syncCounts struct{ buffered, bufferedRing, direct, directRing atomic.Int64 }

// syncsCounted covers the logs that tests crash.
var syncsCounted syncCounts

// add counts the syncs of a log between two readings.
func (c *syncCounts) add(before, now Stats) {
	all, ring := &c.buffered, &c.bufferedRing
	if now.DirectWrites {
		all, ring = &c.direct, &c.directRing
	}
	all.Add(now.Syncs - before.Syncs)
	ring.Add(now.RingSyncs - before.RingSyncs)
}

// place is a directory with a log and the backend that writes it. Tests of the format run in all
// places.
type place struct {
	name string
	fs   vfs.FS
	cfg  Config
	open func() (*Log, error)
}

// way is a way of writing the segments.
type way struct {
	backend Backend
	writes  WriteMode
}

var ways = []way{{BackendTidwall, WritesAuto}, {BackendDirect, WritesBuffered}, {BackendDirect, WritesDirect}}

func (w way) String() string { return fmt.Sprintf("%s-%s", w.backend, w.writes) }

func (w way) set(c *Config) { c.Backend, c.Writes = w.backend, w.writes }

// places returns a place with real files and a simulated one for each way. The real files may be in
// memory, except those that are written directly: on tmpfs, the log would fall back to buffered
// writes.
func places(t testing.TB) []place { return placesBelow(t, testing.TB.TempDir) }

// diskPlaces is like places, but has all real files on the disk.
func diskPlaces(t testing.TB) []place { return placesBelow(t, testenv.DiskDir) }

func placesBelow(t testing.TB, bufferedDir func(testing.TB) string) (all []place) {
	for _, w := range ways {
		newDir := bufferedDir
		if w.writes == WritesDirect {
			newDir = testenv.DiskDir
		}
		dir, err := filepath.EvalSymlinks(newDir(t)) // strace prints paths without links
		if err != nil {
			t.Fatal(err)
		}
		onDisk, inMemory, mem := testConfig(filepath.Join(dir, "node")), testConfig("node"), vfs.NewMem()
		w.set(&onDisk)
		w.set(&inMemory)
		all = append(all, place{w.String(), vfs.OS{}, onDisk, func() (*Log, error) { return Open(onDisk) }},
			place{w.String() + "-simulated", mem, inMemory, func() (*Log, error) {
				return OpenSimulation(inMemory, Simulation{FS: mem, Random: rand.Reader})
			}})
	}
	return all
}

func eachPlace(t *testing.T, test func(t *testing.T, p place)) {
	for _, p := range places(t) {
		if runtime.GOOS == "windows" && p.fs == (vfs.OS{}) && p.cfg.Writes == WritesDirect {
			continue // it falls back to buffered writes, which have their own place
		}
		t.Run(p.name, func(t *testing.T) { test(t, p) })
	}
}

func (p place) mustOpen(t testing.TB) *Log {
	t.Helper()
	l, err := p.open()
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (p place) folder() string { return segmentFolderOf(&p.cfg) }

func (p place) segments(t testing.TB) []string {
	t.Helper()
	list, err := listSegments(p.fs, p.folder())
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, s := range list.segments {
		names = append(names, s.name)
	}
	return names
}

func (p place) tail(t testing.TB) string { s := p.segments(t); return s[len(s)-1] }

func (p place) read(t testing.TB, name string) []byte {
	t.Helper()
	b, err := vfs.ReadFile(p.fs, name, nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (p place) write(t testing.TB, name string, b []byte) {
	t.Helper()
	f, err := p.fs.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, filePerm)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(b, 0); err != nil {
		t.Fatal(err)
	}
}

// image contains all files of a directory except the lock and reserved space.
type image map[string][]byte

func (p place) image(t testing.TB) image {
	t.Helper()
	out := image{}
	for _, dir := range []string{p.cfg.Dir, p.folder()} {
		names, err := p.fs.ReadDir(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		for _, n := range names {
			name := filepath.Join(dir, n)
			if info, err := p.fs.Stat(name); err == nil && !info.Dir && n != lockName && n != reserveName && n != openingName {
				out[name] = p.read(t, name)
			}
		}
	}
	return out
}

func (p place) restore(t testing.TB, to image) {
	t.Helper()
	for name := range p.image(t) {
		if _, ok := to[name]; !ok {
			if err := p.fs.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, b := range to {
		p.write(t, name, b)
	}
}

func (i image) equal(o image) error {
	for name, b := range i {
		if got, ok := o[name]; !ok || !bytes.Equal(b, got) {
			return fmt.Errorf("%s changed or is gone", name)
		}
	}
	for name := range o {
		if _, ok := i[name]; !ok {
			return fmt.Errorf("%s is new", name)
		}
	}
	return nil
}

func (i image) broken() image {
	out := image{}
	for name, b := range i {
		if strings.HasSuffix(name, brokenSuffix) {
			out[name] = b
		}
	}
	return out
}

// recordStarts returns the offset of each record in a segment, and the end.
func recordStarts(t testing.TB, b []byte) []int {
	t.Helper()
	starts := []int{0}
	for at := 0; at < len(b); starts = append(starts, at) {
		length, n := binary.Uvarint(b[at:])
		if n <= 0 || length < headerSize {
			t.Fatalf("record of %d bytes at offset %d", length, at)
		}
		at += n + int(length)
	}
	return starts
}

func entriesOf(t testing.TB, l *Log, id codec.GroupID) (codec.LogState, []codec.Entry) {
	t.Helper()
	d := &driver{t: t, id: id, flushed: newAwaiter()}
	g, state := openGroup(t, l, id, d.flushed.flushed)
	d.g = g
	var entries []codec.Entry
	for _, m := range state.Frames {
		f, err := d.read(m.First)
		if err != nil {
			t.Fatal(err)
		}
		if entries, err = f.AppendEntries(entries); err != nil {
			t.Fatal(err)
		}
	}
	return state, entries
}

func sameEntries(a, b []codec.Entry) bool {
	return slices.EqualFunc(a, b, func(x, y codec.Entry) bool {
		return x.ID == y.ID && x.Kind == y.Kind && bytes.Equal(x.Data, y.Data)
	})
}

func readAll(p place, name string) ([]byte, error) { return vfs.ReadFile(p.fs, name, nil) }
