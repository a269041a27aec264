package wal

import (
	"bytes"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/wal/vfs"
)

// A backup holds all segments and spares. Reads and commits wait for housekeeping, so that must not
// wait for the backup.
func TestHousekeepingDoesNotWaitForHeldFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.cfg.Dir, w.cfg.Writes = t.TempDir(), WritesAuto
		on := Simulation{FS: vfs.NewOwned(w.cfg.Dir, nil), Random: bytes.NewReader(make([]byte, 16)), Manual: true}
		l, err := OpenSimulation(w.cfg, on)
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, l)
		g := w.groups[0]
		if _, err := g.openIn(l); err != nil {
			t.Fatal(err)
		}
		pump := func() {
			for l.Pump() {
			}
		}
		appendUpTo := func(last int) {
			for int(g.last()) < last {
				g.append(1, 900)
				pump()
			}
		}
		g.term++
		appendUpTo(30)
		list, err := listSegments(l.fsys, segmentFolderOf(&w.cfg))
		if err != nil || l.spares.count() == 0 {
			t.Fatalf("%d spares, %v", l.spares.count(), err)
		}
		names := []string{l.spares.ready[0].name}
		for _, s := range list.segments[:len(list.segments)-1] {
			names = append(names, s.name)
		}
		for _, name := range names {
			backup, err := os.Open(name) // package os allows no deletion or rename meanwhile
			if err != nil {
				t.Fatal(err)
			}
			defer backup.Close()
		}

		began := time.Now()
		g.purge(1)
		appendUpTo(40)
		if waited := time.Since(began); waited > 0 || !l.leftovers.Any() || g.err != nil {
			t.Errorf("waited %v for %d held files; kept any: %t; %v", waited, len(names), l.leftovers.Any(), g.err)
		}
	})
}
