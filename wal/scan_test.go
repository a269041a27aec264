package wal

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/wal/vfs"
)

// delayedOpen takes seven seconds to open one file for the first time.
type delayedOpen struct {
	vfs.FS
	name string
	once sync.Once
}

func (d *delayedOpen) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if name == d.name {
		d.once.Do(func() { time.Sleep(7 * time.Second) })
	}
	return d.FS.OpenFile(name, flag, perm)
}

func TestSlowScanLogsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		l, _ := interleaved(t, disk, 32, 150)
		mustClose(t, l)
		first, _ := disk.Stat(l.catalog.segments[0].name)
		second, _ := disk.Stat(l.catalog.segments[1].name)

		var out strings.Builder
		cfg := l.cfg
		cfg.Logger = slog.New(slog.NewTextHandler(&out, nil))
		l, err := OpenSimulation(cfg, Simulation{FS: &delayedOpen{FS: disk, name: l.catalog.segments[1].name}, Random: rand.Reader})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		mustClose(t, l)
		want := fmt.Sprintf("bytes=%d done=%d waited=5s", first.Size+second.Size, first.Size)
		if got := out.String(); strings.Count(got, "reading the log") != 1 || !strings.Contains(got, want) {
			t.Errorf("want one record with %q, got:\n%s", want, got)
		}
	})
}
