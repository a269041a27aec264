package target

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal"
)

// gnet's worker pool starts with the program and stays.
func TestMain(m *testing.M) {
	PreparedBytes = wal.SegmentBytesDefault
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

// put makes puts of some clients, each with a window and with single puts, and returns their books.
func put(t *testing.T, target Target, clients, puts, payload int) []*safety.Book {
	t.Helper()
	return putTo(t, []load.Source{target}, clients, puts, payload)
}

// putTo is put with the clients spread over several sources.
func putTo(t *testing.T, sources []load.Source, clients, puts, payload int) []*safety.Book {
	t.Helper()
	var books []*safety.Book
	var wg sync.WaitGroup
	for i := range clients {
		b := safety.NewBook(i, payload)
		books = append(books, &b)
		p, err := sources[i%len(sources)].Proposer()
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			data := make([]byte, payload)
			for range puts {
				serial := b.Issue(data)
				result, err := p.Propose(context.Background(), data)
				if err != nil {
					t.Errorf("put %d: %v", serial, err)
					return
				}
				b.Acknowledge(serial, result.LogID)
			}
		})
	}
	wg.Wait()
	return books
}

// open opens a target. change applies only to a [steady] cluster.
func open(t *testing.T, name string, s setting.Scenario, change ...func(*engine.Config)) (Target, string) {
	t.Helper()
	dir := t.TempDir()
	if name == setting.Millrace && s.Event != setting.EventLeaderKill {
		return steady(t, s, dir, change...), dir
	}
	target, err := Open(t.Context(), name, s, Site{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	return target, dir
}

// steady opens a cluster whose first leader stays, also where it stands still for some seconds.
func steady(t *testing.T, s setting.Scenario, dir string, change ...func(*engine.Config)) *cluster {
	t.Helper()
	c := newCluster(s, Site{Dir: dir})
	c.adjust = func(cfg *engine.Config) {
		cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 10*time.Second, 20*time.Second
		for _, f := range change {
			f(cfg)
		}
	}
	if _, err := c.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// leading returns the leader, or a member without a node.
func (c *cluster) leading() member {
	m, _ := Leader(c.all())
	return m
}

func TestCeilings(t *testing.T) {
	t.Parallel()
	for _, name := range []string{setting.CeilingHandoff, setting.CeilingWake, setting.CeilingDisk, setting.CeilingNet} {
		for _, nodes := range testenv.Pick([]int{1, 3}, []int{1, 2, 3, 5}) {
			t.Run(fmt.Sprintf("%s/%d", name, nodes), func(t *testing.T) {
				target, dir := open(t, name, setting.Scenario{Nodes: nodes})
				put(t, target, 8, 20, 100)
				c := target.Counters()
				if c.Entries != 160 || c.Frames == 0 || c.Frames > 160 {
					t.Errorf("%d entries in %d frames, want 160 in at most as many", c.Entries, c.Frames)
				}
				if err := target.Settle(t.Context()); err != nil || target.Replicas() != nil {
					t.Errorf("settle: %v, replicas: %v", err, target.Replicas())
				}
				if err := target.Close(); err != nil {
					t.Error(err)
				}
				c = target.Counters()
				if name == setting.CeilingDisk {
					if low := uint64(nodes * 160 * 100); c.WALBytes < low || c.WALSyncs < uint64(nodes) || c.WALSyncs > c.Frames*uint64(nodes) {
						t.Errorf("%d bytes, %d syncs for %d frames on %d files", c.WALBytes, c.WALSyncs, c.Frames, nodes)
					}
				} else if c.WALBytes != 0 || c.WALSyncs != 0 {
					t.Errorf("%d bytes and %d syncs without a disk", c.WALBytes, c.WALSyncs)
				}
				if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
					t.Errorf("left behind: %v, %v", left, err)
				}
			})
		}
	}
}

// TestCloseAnswersWhatWaits closes each ceiling while puts are on their way: each is answered, one
// way or the other.
func TestCloseAnswersWhatWaits(t *testing.T) {
	t.Parallel()
	for _, name := range []string{setting.CeilingHandoff, setting.CeilingWake, setting.CeilingDisk, setting.CeilingNet} {
		target, _ := open(t, name, setting.Scenario{Nodes: 3})
		var wg sync.WaitGroup
		first := make(chan struct{})
		var once sync.Once
		for range 4 {
			p, err := target.Proposer()
			if err != nil {
				t.Fatal(err)
			}
			wg.Go(func() {
				for {
					if _, err := p.Propose(context.Background(), []byte("x")); err != nil {
						if !errors.Is(err, contract.ErrStopped) {
							t.Errorf("%s: %v, want ErrStopped", name, err)
						}
						return
					}
					once.Do(func() { close(first) })
				}
			})
		}
		<-first
		if err := target.Close(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		wg.Wait()
	}
}

// TestBatchLargerThanAFile: the ring of the preallocated file is written around its end.
func TestBatchLargerThanAFile(t *testing.T) {
	t.Parallel()
	target, _ := open(t, setting.CeilingDisk, setting.Scenario{Nodes: 1})
	p, _ := target.Proposer()
	data := make([]byte, 12<<20)
	for range 8 { // 96 MiB into a file of 64
		if _, err := p.Propose(t.Context(), data); err != nil {
			t.Fatal(err)
		}
	}
	if err := target.Close(); err != nil {
		t.Fatal(err)
	}
	if c := target.Counters(); c.WALBytes < 8*12<<20 {
		t.Errorf("%d bytes written", c.WALBytes)
	}
}

// TestFailureFailsPuts: once a batch could not be committed, no put is answered as if it had been.
func TestFailureFailsPuts(t *testing.T) {
	c, err := newCeiling()
	if err != nil {
		t.Fatal(err)
	}
	calls := 0
	c.commit = func([][]byte) error { calls++; return os.ErrClosed }
	c.end = func() error { return nil }
	p, _ := c.serve().Proposer()
	for range 2 {
		if _, err := p.Propose(t.Context(), []byte("x")); !errors.Is(err, os.ErrClosed) {
			t.Errorf("propose: %v, want the failure", err)
		}
	}
	if err := c.Close(); !errors.Is(err, os.ErrClosed) || calls != 1 {
		t.Errorf("close: %v after %d calls, want the failure after 1", err, calls)
	}
}

// TestDiskFailure: what can't be written is not committed.
func TestDiskFailure(t *testing.T) {
	file, err := os.Create(t.TempDir() + "/file")
	if err != nil {
		t.Fatal(err)
	}
	f := &diskFile{File: brokenFile{file}, groups: make(chan group, 1)}
	k := &disk{counts: &counts{}, files: []*diskFile{f}}
	var writing sync.WaitGroup
	writing.Go(func() { k.write(f) })
	if err := k.commit([][]byte{{1}}); !errors.Is(err, os.ErrInvalid) {
		t.Errorf("commit: %v, want the file's error", err)
	}
	close(f.groups)
	writing.Wait()
	if err := file.Close(); err != nil {
		t.Error(err)
	}
}

// brokenFile is written, but never synced.
type brokenFile struct{ *os.File }

func (brokenFile) Sync() error          { return os.ErrInvalid }
func (brokenFile) Size() (int64, error) { return 0, nil }

func TestDirectoryThatCannotBeUsed(t *testing.T) {
	for _, name := range []string{setting.CeilingDisk, setting.Millrace} {
		file := t.TempDir() + "/file"
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		s := setting.Scenario{Nodes: 3, Clients: 1, Payload: 16, Store: setting.StoreWAL, Net: setting.NetInproc}
		if target, err := Open(t.Context(), name, s, Site{Dir: file}); err == nil {
			t.Errorf("%s opened below a file", name)
			target.Close()
		}
	}
}

func TestClusters(t *testing.T) {
	t.Parallel()
	for _, store := range []string{setting.StoreMemory, setting.StoreWAL} {
		for _, network := range []string{setting.NetInproc, setting.NetTCP} {
			t.Run(store+"/"+network, func(t *testing.T) {
				target, _ := open(t, setting.Millrace, setting.Scenario{Nodes: 3, Clients: 8, Payload: 32, Store: store, Net: network})
				books := put(t, target, 8, 20, 32)
				if err := target.Settle(t.Context()); err != nil {
					t.Error(err)
				}
				c := target.Counters()
				if err := target.Close(); err != nil {
					t.Error(err)
				}
				if v := safety.Check(books, target.Replicas(), nil); !v.OK || v.Acknowledged != 160 || len(v.Applied) != 3 {
					t.Errorf("%+v, want 160 puts, ok", v)
				}
				if c.Entries < 160 || c.Frames == 0 {
					t.Errorf("%d entries in %d frames", c.Entries, c.Frames)
				}
				if wal := store == setting.StoreWAL; (c.WALSyncs > 0) != wal || (c.WALBytes > 3*160*32) != wal {
					t.Errorf("%d syncs, %d bytes", c.WALSyncs, c.WALBytes)
				}
				if _, err := target.Proposer(); !errors.Is(err, load.ErrGone) {
					t.Errorf("after Close: %v, want ErrGone", err)
				}
			})
		}
	}
}
