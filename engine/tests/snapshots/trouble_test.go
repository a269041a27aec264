package snapshots

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/offline"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

func snapshotFiles(t *testing.T, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, offline.SnapshotFolder, "*", "*.snapshot"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestRestoreOfACutSource: a source that is cut off has not ended, even if it returns
// io.ErrUnexpectedEOF as io.ReadFull does.
func TestRestoreOfACutSource(t *testing.T) {
	t.Parallel()
	sm := &testbed.Blob{}
	r := testbed.OpenAloneIn(t, t.TempDir(), sm, nil)
	testbed.Put(t, r, []byte("as it was"))
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	for n := range 200_000 {
		fmt.Fprintln(w, n*n)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	cut, err := gzip.NewReader(bytes.NewReader(zipped.Bytes()[:zipped.Len()/2]))
	if err != nil {
		t.Fatal(err)
	}
	for name, source := range map[string]io.Reader{
		"a cut gzip":      cut,
		"unexpected EOF":  io.MultiReader(strings.NewReader("half"), iotest.ErrReader(io.ErrUnexpectedEOF)),
		"nothing at all":  iotest.ErrReader(io.ErrUnexpectedEOF),
		"no progress":     testbed.ReaderFunc(func([]byte) (int, error) { return 0, nil }),
		"an error beside": iotest.DataErrReader(io.MultiReader(strings.NewReader("half"), iotest.ErrReader(io.ErrUnexpectedEOF))),
	} {
		if at, err := r.Restore(t.Context(), source); !errors.Is(err, engine.ErrRestoreGivenUp) {
			t.Errorf("%s: %v, %v, want that it is given up", name, at, err)
		}
	}
	if got := sm.Get(); string(got) != "as it was" {
		t.Errorf("the state is %.20q", got)
	}
	if _, err := r.Restore(t.Context(), iotest.DataErrReader(iotest.OneByteReader(strings.NewReader("new")))); err != nil || string(sm.Get()) != "new" {
		t.Errorf("%q, %v", sm.Get(), err)
	}
}

// TestPanicOfACapturedState affects only that snapshot, also if Close panics.
func TestPanicOfACapturedState(t *testing.T) {
	t.Parallel()
	sm := &testbed.Blob{Closing: func() error { panic("close") }}
	r := testbed.OpenAloneIn(t, t.TempDir(), sm, nil)
	testbed.Put(t, r, []byte("x"))
	var failed *engine.StateMachineError
	if _, err := r.Trigger().Snapshot(t.Context()); !errors.As(err, &failed) || failed.Call != "Close" || !strings.Contains(err.Error(), "panic: close") {
		t.Errorf("%v, want a StateMachineError with the panic", err)
	}
	testbed.Put(t, r, []byte("y"))
}

// TestPanicOfAStateMachine: every error has it in one line, however many its value has, and the log
// has the stack once.
func TestPanicOfAStateMachine(t *testing.T) {
	var lines bytes.Buffer
	r := testbed.OpenAloneIn(t, t.TempDir(), &testbed.Blob{Applying: func(engine.Entry) error { panic("first\nsecond") }}, func(cfg *engine.Config) {
		cfg.Logger = slog.New(slog.NewJSONHandler(&lines, nil))
	})
	_, lost := r.Propose(t.Context(), []byte("x"))
	<-r.Done()
	_, late := r.Propose(t.Context(), []byte("y"))
	for _, err := range []error{lost, late, r.Err(), r.Close()} {
		var failed *engine.StateMachineError
		if !errors.As(err, &failed) || !strings.Contains(failed.Stack, "trouble_test.go") {
			t.Errorf("%v: want a StateMachineError with the stack", err)
		}
		if text := fmt.Sprint(err); strings.Contains(text, "\n") || !strings.Contains(text, "panic: first") {
			t.Errorf("%q: want one line with the first of the panic", text)
		}
	}
	if n := strings.Count(lines.String(), "trouble_test.go"); strings.Count(lines.String(), `"stack":`) != 1 || n == 0 {
		t.Errorf("the log:\n%s\nwant the stack in it once", lines.String())
	}
}

// panicking is an on-disk state machine that panics.
type panicking struct{ testbed.Blob }

func (*panicking) Applied() (codec.LogID, error) { panic("no disk") }
func (*panicking) Sync() (codec.LogID, error)    { panic("no disk") }

// TestPanicOfApplied is an error of Open, after which the directory can be opened.
func TestPanicOfApplied(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := engine.Config{NodeID: 1, ClusterID: "sole", Dir: dir, Listen: "127.0.0.1:0"}
	var failed *engine.StateMachineError
	if _, err := engine.Open(cfg, &panicking{}); !errors.As(err, &failed) || failed.Call != "Applied" {
		t.Fatalf("%v, want a StateMachineError of Applied", err)
	}
	testbed.Put(t, testbed.OpenAloneIn(t, dir, &testbed.Blob{}, nil), []byte("x"))
}

// TestFullDiskOfARestore: an incomplete state affects no node, and a leader without room for a
// state passes it to no other node.
func TestFullDiskOfARestore(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	disk := vfstest.NewFault(vfs.NewMem())
	disk.InjectIf(vfstest.OpWrite, full.Load, vfstest.Fail, syscall.ENOSPC)
	dir := t.TempDir()
	onDisk := func(c *engine.Config) { c.SnapshotFS, c.SnapshotDir = disk, "/snapshots" }
	sm := &testbed.Blob{}
	r := testbed.OpenAloneIn(t, dir, sm, onDisk)
	testbed.Put(t, r, []byte("old"))
	full.Store(true)
	half := io.MultiReader(bytes.NewReader(make([]byte, 2*restorePart)), iotest.ErrReader(io.ErrUnexpectedEOF))
	if _, err := r.Restore(t.Context(), half); !errors.Is(err, engine.ErrRestoreGivenUp) {
		t.Fatal(err)
	}
	testbed.Put(t, r, []byte("between"))
	if disk.Injected() == 0 {
		t.Fatal("nothing met the full disk")
	}
	if _, err := r.Restore(t.Context(), bytes.NewReader(make([]byte, 2*restorePart))); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("%v, want that there is no space", err)
	}
	if err := r.Close(); err != nil || string(sm.Get()) != "between" {
		t.Errorf("Close: %v, the state is %.20q", err, sm.Get())
	}
	full.Store(false)
	sm = &testbed.Blob{}
	testbed.Put(t, testbed.OpenAloneIn(t, dir, sm, onDisk), []byte("behind"))
	if got := string(sm.Get()); got != "behind" {
		t.Errorf("the state is %.20q", got)
	}
}

// TestExportOfARottenSnapshot takes another one, since the state is intact.
func TestExportOfARottenSnapshot(t *testing.T) {
	t.Parallel()
	dir, to := t.TempDir(), t.TempDir()
	r := testbed.OpenAloneIn(t, dir, &testbed.Blob{}, nil)
	testbed.Put(t, r, bytes.Repeat([]byte("x"), 10_000))
	if _, err := r.Trigger().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Damage(t, snapshotFiles(t, dir)[0])
	at, err := r.Export(t.Context(), to)
	if err != nil {
		t.Fatal(err)
	}
	e, err := engine.OpenExport(to)
	if err != nil {
		t.Fatal(err)
	}
	if state, err := io.ReadAll(e); err != nil || len(state) != 10_000 || at != e.Info().Base.ID {
		t.Errorf("%v, %d bytes, %v", at, len(state), err)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}

// TestNodeAloneWithoutAnIntactSnapshot returns an error at once, since no other node can help it.
func TestNodeAloneWithoutAnIntactSnapshot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	few := func(c *engine.Config) { c.SegmentBytes, c.Keep, c.SnapshotsKept = 4096, engine.LogKeep{Entries: -1}, 1 }
	r := testbed.OpenAloneIn(t, dir, &testbed.Blob{}, few)
	for range 20 {
		testbed.Put(t, r, make([]byte, 1000))
	}
	if _, err := r.Trigger().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Until(t, "a purge", func() bool { return r.Metrics().Snapshots.Purged.Index > 10 })
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	testbed.Damage(t, snapshotFiles(t, dir)[0])
	cfg := engine.Config{NodeID: 1, ClusterID: "sole", Dir: dir, Listen: "127.0.0.1:0"}
	few(&cfg)
	if _, err := engine.Open(cfg, &testbed.Blob{}); !errors.Is(err, codec.ErrCorrupt) || !strings.Contains(err.Error(), "no intact snapshot covers the entries before") {
		t.Fatalf("%v, want what is missing", err)
	}
}

// TestFailureOfApplyDuringClose is the error of Close and Err.
func TestFailureOfApplyDuringClose(t *testing.T) {
	t.Parallel()
	bad := errors.New("bad entry")
	reached, hold := make(chan struct{}), make(chan struct{})
	sm := &testbed.Blob{Applying: func(e engine.Entry) error {
		if string(e.Data) != "bad" {
			return nil
		}
		close(reached)
		<-hold
		return bad
	}}
	r := testbed.OpenAloneIn(t, t.TempDir(), sm, func(c *engine.Config) { c.CloseTimeout = time.Millisecond })
	testbed.Put(t, r, []byte("good"))
	proposed, closed := make(chan error, 1), make(chan error, 1)
	go func() {
		_, err := r.Propose(t.Context(), []byte("bad"))
		proposed <- err
	}()
	<-reached
	go func() { closed <- r.Close() }()
	testbed.AwaitLoopsEnd(t, r)
	close(hold)
	if err := <-proposed; !errors.Is(err, bad) {
		t.Errorf("Propose: %v", err)
	}
	if err := <-closed; !errors.Is(err, bad) || !errors.Is(r.Err(), bad) {
		t.Errorf("Close: %v, Err: %v", err, r.Err())
	}
}

// TestCloseDuringARestore: a node that loads a snapshot is not ready. Close waits for at most one
// chunk, and the interruption is no failure of the state machine.
func TestCloseDuringARestore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := testbed.OpenAloneIn(t, dir, &testbed.Blob{}, nil)
	testbed.Put(t, r, make([]byte, 1<<20))
	if _, err := r.Trigger().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	pieces, first, ending := 0, make(chan struct{}), make(chan struct{})
	sm := &testbed.Blob{Reading: func() {
		if pieces++; pieces == 1 {
			close(first)
			<-ending
		}
	}}
	r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "sole", Dir: dir, Listen: "127.0.0.1:0", CloseTimeout: time.Millisecond}, sm)
	if err != nil {
		t.Fatal(err)
	}
	<-first
	testbed.Until(t, "the node to lead", func() bool { return r.Metrics().Role == consensus.Leader })
	if err := r.Ready(t.Context()); !errors.Is(err, engine.ErrNoState) || !strings.Contains(err.Error(), "is loading a snapshot") {
		t.Errorf("ready: %v", err)
	}
	closed := make(chan error, 1)
	go func() { closed <- r.Close() }()
	testbed.AwaitLoopsEnd(t, r)
	close(ending)
	if err := <-closed; err != nil || r.Err() != nil || pieces > 2 || len(sm.Get()) > 0 {
		t.Errorf("%v, %v, %d pieces were read, want one and an end", err, r.Err(), pieces)
	}
	sm = &testbed.Blob{}
	testbed.Put(t, testbed.OpenAloneIn(t, dir, sm, nil), []byte("x"))
}

type deaf struct{}

func (deaf) Apply([]engine.Entry, []engine.Result) error { return nil }

// TestImportIsNotPassedOver: a state machine that can't load the imported state would begin with
// another one.
func TestImportIsNotPassedOver(t *testing.T) {
	t.Parallel()
	export, dir := t.TempDir(), filepath.Join(t.TempDir(), "new")
	r := testbed.OpenAloneIn(t, t.TempDir(), &testbed.Blob{}, nil)
	testbed.Put(t, r, []byte("x"))
	if _, err := r.Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	cfg := engine.Config{NodeID: 1, ClusterID: "new", Dir: dir, Listen: "127.0.0.1:0"}
	for _, address := range []string{"", "nonsense", "127.0.0.1:0"} {
		m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: "127.0.0.1:7001"}, codec.Node{ID: 2, Address: address})
		if err := engine.Import(cfg, export, m); !errors.Is(err, engine.ErrMembership) {
			t.Errorf("address %q: %v, want that it is refused as Initialize would", address, err)
		}
	}
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: "127.0.0.1:7001"})
	if err := engine.Import(cfg, export, m); err != nil {
		t.Fatal(err)
	}
	if _, err := engine.Open(cfg, deaf{}); !errors.Is(err, engine.ErrNotSnapshotter) {
		t.Errorf("opened without a Snapshotter: %v", err)
	}
	n, err := engine.Open(cfg, &testbed.Blob{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if _, err := n.WaitLeader(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestRestoreWithSmallProposals: if the last entry would not fit, the call fails before the first.
func TestRestoreWithSmallProposals(t *testing.T) {
	t.Parallel()
	for limit, ok := range map[int]bool{snapshots.EndSize - 1: false, snapshots.EndSize: true} {
		sm := &testbed.Blob{}
		r := testbed.OpenAloneIn(t, t.TempDir(), sm, func(c *engine.Config) { c.ProposalBytesMax = limit })
		_, err := r.Restore(t.Context(), strings.NewReader(strings.Repeat("y", 100)))
		if ok && (err != nil || len(sm.Get()) != 100) || !ok && !errors.Is(err, engine.ErrTooLarge) {
			t.Errorf("limit %d: %v, %d bytes", limit, err, len(sm.Get()))
		}
	}
}
