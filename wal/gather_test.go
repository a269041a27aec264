package wal

import (
	"crypto/rand"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/futile"
	"github.com/millrace/millrace/wal/vfs"
)

func TestGatheringBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sync, bursts = 2 * time.Millisecond, 100
		disk := slowSyncs{vfs.NewVolatile(), func() { time.Sleep(sync) }}
		cfg := Config{Dir: "/log", ClusterID: "test", Node: 1}
		l, err := OpenSimulation(cfg, Simulation{FS: disk, Random: rand.Reader})
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, l)
		groups := make([]*driver, 16)
		for i := range groups {
			groups[i], _ = drive(t, l, codec.GroupID(i+1))
		}
		// write lets each group append an entry, and returns how long all took.
		write := func(groups []*driver) time.Duration {
			began := time.Now()
			seqs := make([]uint64, len(groups))
			for i, g := range groups {
				synctest.Wait()
				seqs[i] = g.append(1, 32)
			}
			for i, g := range groups {
				g.must(seqs[i])
			}
			return time.Since(began)
		}
		delayed := 0
		for range bursts {
			write(groups)
			if write(groups[:1]) > sync {
				delayed++
			}
		}
		if delayed > bursts/10 {
			t.Errorf("%d of %d writes behind a burst waited for groups that never came", delayed, bursts)
		}

		// Now each group returns soon after its own write, so waiting pays again.
		took := make(chan time.Duration)
		end := time.Now().Add(4 * futile.SkipsMax * sync)
		for i, g := range groups {
			// Goroutine: writes until the end, and reports its fastest write of the last few.
			go func() {
				fastest := time.Hour
				for time.Now().Before(end) {
					began := <-time.After(time.Duration(i+1) * time.Microsecond)
					g.must(g.append(1, 32))
					if left := time.Until(end); left > 0 && left < 10*sync {
						fastest = min(fastest, time.Since(began))
					}
				}
				took <- fastest
			}()
		}
		for range groups {
			if d := <-took; d > sync*5/4 {
				t.Errorf("a write takes %v, want one shared sync of %v", d, sync)
			}
		}
	})
}

type slowSyncs struct {
	vfs.FS
	wait func()
}

func (s slowSyncs) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	return slowSyncFile{f, s.wait}, err
}

type slowSyncFile struct {
	vfs.File
	wait func()
}

func (f slowSyncFile) Sync() error {
	f.wait()
	return f.File.Sync()
}
