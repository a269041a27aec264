package engine_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/door"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata/fileops")

// TestFileOperations compares the file operations of a start and a close with golden lists. Their
// order decides what a crash leaves behind, and what gives way on a full disk.
//
// Disks, connections and time are simulated, and each call begins and ends with all goroutines at
// rest. The speed of the machine then decides only how goroutines interleave, and the lists have
// only what does not depend on that:
//
//   - During a start, the operations of the calling goroutine are listed in order. The others run
//     beside it, so theirs are listed apart, after "meanwhile", sorted and without repetitions.
//     The caller lists a folder only once they rest, so that it always finds the same files.
//   - A close hands its work from one goroutine to the next and waits for each, so the operations
//     of all goroutines are listed in order. A host closes its groups concurrently, so the test
//     leaves it only one.
//   - The log's goroutines decide by themselves how many batches they make of the records, so
//     their repeated writes and syncs of a segment count once. They prepare spare segments whenever
//     they have time, so these files are left out.
//
// Reading from an open file and closing it change nothing on the disk, and are not listed.
func TestFileOperations(t *testing.T) {
	scenes := map[string]func(*scene){
		"fresh":                      (*scene).fresh,
		"fresh-join":                 (*scene).freshJoin,
		"restart":                    (*scene).restart,
		"restart-snapshot-dir":       func(s *scene) { s.cfg.SnapshotDir = "/snapshots"; s.restart() },
		"damaged-refused":            (*scene).damagedRefused,
		"damaged-repaired":           (*scene).damagedRepaired,
		"foreign-refused":            (*scene).foreignRefused,
		"foreign-repaired":           (*scene).foreignRepaired,
		"full-disk":                  (*scene).fullDisk,
		"full-disk-refused":          (*scene).fullDiskRefused,
		"full-disk-damaged-refused":  (*scene).fullDiskDamagedRefused,
		"full-disk-damaged-repaired": (*scene).fullDiskDamagedRepaired,
	}
	for name, play := range scenes {
		for _, kind := range []string{"node", "host"} {
			t.Run(kind+"-"+name, func(t *testing.T) {
				testbed.Virtually(t, func(t *testing.T) {
					s := newScene(t, kind == "host")
					play(s)
					s.compare(filepath.Join("testdata", "fileops", kind+"-"+name+".txt"))
				})
			})
		}
	}
}

func (s *scene) fresh() {
	p := s.recordStart(nil)
	s.form(p)
	s.write(p)
	s.recordClose(p)
}

func (s *scene) freshJoin() {
	peers := s.startPeers()
	s.form(peers...)
	s.useJoin()
	s.awaitReady(s.recordStart(nil))
}

func (s *scene) restart() {
	s.live(2)
	p := s.recordStart(nil)
	s.write(p)
	s.recordClose(p)
}

func (s *scene) damagedRefused() {
	s.live(1)
	s.damageLog()
	s.recordStart(codec.ErrCorrupt)
}

func (s *scene) damagedRepaired() {
	s.live(1, s.startPeers()...)
	s.damageLog()
	s.recordRepair()
}

func (s *scene) foreignRefused() {
	s.cfg.SnapshotDir = "/snapshots"
	s.live(0)
	s.lendSnapshotDir()
	s.recordStart(wal.ErrNoLog)
}

func (s *scene) foreignRepaired() {
	s.cfg.SnapshotDir = "/snapshots"
	s.live(0, s.startPeers()...)
	s.lendSnapshotDir()
	s.recordRepair()
}

func (s *scene) fullDisk() {
	s.live(2)
	s.fillDisk()
	s.awaitReady(s.recordStart(nil))
}

func (s *scene) fullDiskRefused() {
	s.live(1)
	s.disk.fillUntilRemoved("nothing")
	s.recordStart(syscall.ENOSPC)
}

func (s *scene) fullDiskDamagedRefused() {
	s.live(2)
	s.damageLog()
	s.fillDisk()
	s.recordStart(codec.ErrCorrupt)
}

func (s *scene) fullDiskDamagedRepaired() {
	s.live(2, s.startPeers()...)
	s.damageLog()
	s.fillDisk()
	s.recordRepair()
}

// scene is the story of node 1, which is either a lone node or a host with two groups.
type scene struct {
	t       *testing.T
	hosted  bool
	cfg     engine.Config
	disk    *listingDisk
	network pipeNetwork
	list    []string
}

// process is a running node or host.
type process struct {
	io.Closer
	members []*engine.Raft
}

func newScene(t *testing.T, hosted bool) *scene {
	s := &scene{t: t, hosted: hosted, disk: newListingDisk()}
	s.cfg = s.config(1, s.disk)
	return s
}

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// context returns one whose end, in virtual time, turns a hang into an error.
func (s *scene) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *scene) config(id engine.NodeID, disk vfs.FS) engine.Config {
	cfg := engine.Config{NodeID: id, ClusterID: "files", Dir: "/data", SegmentBytes: 256 << 10, SnapshotsKept: 2}
	cfg.Snapshot = engine.SnapshotPolicy{Bytes: -1}
	cfg.Dial = s.network.dial
	door.Of(&cfg).FS = disk
	return cfg
}

func pipeAddress(place int) string { return fmt.Sprint("127.0.0.1:", place) }

// start opens a node, or a host and its groups. It makes each call of the API through call.
func (s *scene) start(cfg engine.Config, place int, call func(string, func() error) error) (*process, error) {
	cfg.Listener = s.network.listen(place)
	if cfg.SnapshotDir != "" {
		cfg.SnapshotFS = s.disk
	}
	p := new(process)
	s.t.Cleanup(func() {
		if p.Closer != nil {
			s.must(p.Close())
		}
	})
	if !s.hosted {
		return p, call("Open", func() error {
			r, err := engine.Open(cfg, &testbed.Blob{})
			if err == nil {
				p.Closer, p.members = r, []*engine.Raft{r}
			}
			return err
		})
	}
	var h *engine.Host
	err := call("OpenHost", func() (err error) {
		h, err = engine.OpenHost(engine.HostConfig{Config: cfg, Workers: 2})
		return err
	})
	for group := engine.GroupID(1); group <= 2 && err == nil; group++ {
		p.Closer = h
		err = call(fmt.Sprintf("Host.Open(%d)", group), func() error {
			r, err := h.Open(group, engine.GroupConfig{}, &testbed.Blob{})
			p.members = append(p.members, r)
			return err
		})
	}
	return p, err
}

func (s *scene) startUnrecorded(cfg engine.Config, place int) *process {
	p, err := s.start(cfg, place, func(_ string, call func() error) error { return call() })
	s.must(err)
	return p
}

// startPeers starts nodes 2 and 3, which accept nodes that join.
func (s *scene) startPeers() (peers []*process) {
	for place := 2; place <= 3; place++ {
		cfg := s.config(engine.NodeID(place), vfs.NewMem())
		cfg.Join = []string{pipeAddress(2), pipeAddress(3)}
		peers = append(peers, s.startUnrecorded(cfg, place))
	}
	return peers
}

func (s *scene) useJoin() {
	s.cfg.NodeID = 0
	s.cfg.Join = []string{pipeAddress(2), pipeAddress(3)}
}

// form makes a cluster of each group.
func (s *scene) form(all ...*process) {
	var nodes []engine.Node
	for _, p := range all {
		nodes = append(nodes, engine.Node{ID: p.members[0].NodeID(), Address: p.members[0].Addr()})
	}
	for _, r := range all[0].members {
		s.must(r.Initialize(s.context(), engine.NewMembership(nodes...)))
	}
	for _, p := range all {
		s.awaitReady(p)
	}
}

func (s *scene) awaitReady(p *process) {
	for _, r := range p.members {
		testbed.Until(s.t, "a member to be ready", func() bool { return r.Ready(s.context()) == nil })
	}
}

func (s *scene) write(p *process) {
	s.awaitReady(p)
	for _, r := range p.members {
		s.must(testbed.Err(r.Propose(s.context(), []byte("entry"))))
	}
	s.awaitReady(p)
}

// live gives node 1 a past: it forms a cluster, takes some snapshots, and is closed.
func (s *scene) live(snapshots int, peers ...*process) {
	p := s.startUnrecorded(s.cfg, 1)
	all := append(peers, p)
	s.form(all...)
	for range snapshots {
		for i := range p.members {
			leader, err := p.members[i].WaitLeader(s.context())
			s.must(err)
			at := slices.IndexFunc(all, func(p *process) bool { return p.members[i].NodeID() == leader.ID })
			s.must(testbed.Err(all[at].members[i].Propose(s.context(), []byte("entry"))))
		}
		s.snapshot(p)
	}
	synctest.Wait()
	s.must(p.Close())
}

func (s *scene) snapshot(p *process) {
	s.awaitReady(p)
	for _, r := range p.members {
		s.must(testbed.Err(r.Trigger().Snapshot(s.context())))
	}
}

// lendSnapshotDir lets a node with another log claim the directory, and leave snapshots there.
func (s *scene) lendSnapshotDir() {
	cfg := s.config(9, vfs.NewMem())
	cfg.SnapshotDir = s.cfg.SnapshotDir
	p := s.startUnrecorded(cfg, 9)
	s.form(p)
	s.write(p)
	s.snapshot(p)
	s.must(p.Close())
}

// damageLog flips a bit in one of the first records.
func (s *scene) damageLog() {
	s.must(vfstest.Flip(s.disk.Mem, "/data/wal/00000000000000000001", 100, 1))
}

// fillDisk leaves several kinds of files that may give way. Only the last of them in the order of
// freeing space, an older snapshot, makes room, so that the list shows that order.
func (s *scene) fillDisk() {
	names, err := s.disk.ReadDir("/data/snapshot/1")
	s.must(err)
	older := "/data/snapshot/1/" + names[0]
	for _, name := range []string{
		"/data/wal/00000000000000000099.TEMP",
		"/data/wal/00000000000000000001.10-20.broken",
		"/data/snapshot/1/own.TEMP",
		older + ".1.broken",
	} {
		f, err := s.disk.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o600)
		s.must(err)
		s.must(f.Close())
	}
	s.disk.fillUntilRemoved(older)
}

// recordStart lists a start that must end with an error, which is nil for success.
func (s *scene) recordStart(want error) *process {
	p, err := s.start(s.cfg, 1, func(name string, call func() error) error {
		ops, err := s.disk.watch(call)
		var own, others []string
		for _, op := range ops {
			if op.byCaller {
				own = append(own, op.text)
			} else {
				others = append(others, "meanwhile "+op.text)
			}
		}
		slices.Sort(others)
		s.add(name, append(own, slices.Compact(others)...))
		return err
	})
	if !errors.Is(err, want) {
		s.t.Fatalf("the start returned %v, want %v, after:\n%s", err, want, strings.Join(s.list, "\n"))
	}
	return p
}

func (s *scene) recordRepair() {
	s.useJoin()
	p := s.recordStart(nil)
	if p.members[0].NodeID() == 1 {
		s.t.Fatal("the node has kept its ID, want a new one after a repair")
	}
	s.awaitReady(p)
}

func (s *scene) recordClose(p *process) {
	record := func(name string, c io.Closer) {
		ops, err := s.disk.watch(c.Close)
		s.must(err)
		var lines []string
		for _, op := range ops {
			lines = append(lines, op.text)
			n := len(lines)
			nextBatch := n >= 4 && strings.HasPrefix(op.text, "sync /data/wal/") && slices.Equal(lines[n-4:n-2], lines[n-2:])
			if nextBatch {
				lines = lines[:n-2]
			}
		}
		s.add(name, lines)
	}
	record("Raft.Close", p.members[0])
	if s.hosted {
		record("Host.Close", p)
	}
}

func (s *scene) add(call string, lines []string) {
	s.list = append(s.list, "== "+call)
	s.list = append(s.list, lines...)
}

func (s *scene) compare(golden string) {
	if *update {
		s.must(os.MkdirAll(filepath.Dir(golden), 0o755))
		s.must(os.WriteFile(golden, []byte(strings.Join(s.list, "\n")+"\n"), 0o644))
	}
	b, err := os.ReadFile(golden)
	s.must(err)
	got, want := s.list, strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if slices.Equal(got, want) {
		return
	}
	same := 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	excerpt := func(lines []string) string { return strings.Join(lines[same:min(same+8, len(lines))], "\n") }
	s.t.Errorf("%s:%d differs; if that is intended, run with -update and review the diff\ngot:\n%s\nwant:\n%s",
		golden, same+1, excerpt(got), excerpt(want))
}

// pipeNetwork connects nodes without sockets, which would keep virtual time from advancing.
type pipeNetwork struct{ listeners sync.Map }

type pipeListener struct {
	place  int
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (n *pipeNetwork) listen(place int) net.Listener {
	l := &pipeListener{place: place, conns: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners.Store(pipeAddress(place), l)
	return l
}

func (n *pipeNetwork) dial(ctx context.Context, address string) (net.Conn, error) {
	found, ok := n.listeners.Load(address)
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	l := found.(*pipeListener)
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: l.place}
}
