//go:build darwin || freebsd || linux || windows

package wal

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// A closed log is copied with hard links, as cp -al does. The log then runs on and reuses its
// segments, and the copy stays as it was.
func TestHardLinkedCopyIsLeftAlone(t *testing.T) {
	t.Parallel()
	original := place{fs: vfs.OS{}, cfg: testConfig(filepath.Join(t.TempDir(), "node"))}
	backup := place{fs: vfs.OS{}, cfg: testConfig(filepath.Join(t.TempDir(), "backup"))}
	// run appends 40 entries and purges those before them.
	run := func(p place) (last codec.Index, stats Stats) {
		l, err := OpenSimulation(p.cfg, Simulation{FS: p.fs, Random: rand.Reader, Manual: true})
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, l)
		g, state := openGroup(t, l, 1, func(uint64, error) {})
		leader := codec.LeaderID{Term: 1, Node: 1}
		last = state.Base.ID.Index + codec.Index(len(state.Frames))
		for seq := range uint64(40) {
			last++
			w := codec.LogWrite{Seq: seq + 1, Frame: makeFrame(t, 1, leader, last, codec.EntryNormal, make([]byte, 1000))}
			if seq == 0 && last > 1 {
				w.Purge = begin(codec.LogID{Leader: leader, Index: last - 1})
			}
			for g.Submit(&w); l.Pump(); {
			}
		}
		return last, l.Stats()
	}
	run(original)
	if err := os.MkdirAll(backup.folder(), folderPerm); err != nil {
		t.Fatal(err)
	}
	for name := range original.image(t) {
		if err := os.Link(name, backup.cfg.Dir+strings.TrimPrefix(name, original.cfg.Dir)); err != nil {
			t.Fatal(err)
		}
	}
	before := backup.image(t)
	if _, stats := run(original); stats.ReclaimedSegments < 5 {
		t.Fatalf("%d segments were reclaimed, want 5", stats.ReclaimedSegments)
	}
	if err := before.equal(backup.image(t)); err != nil {
		t.Fatalf("the copy has changed: %v", err)
	}
	if last, _ := run(backup); last != 80 {
		t.Errorf("the copy had %d entries, want 40", last-40)
	}
}
