package snapshots

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/engine/storagetest"
)

// notebook has a line for each command, so any part of its snapshot passes for a whole one. Its hooks
// replace how it writes and reads.
type notebook struct {
	mu     sync.Mutex
	text   string
	write  func(w io.Writer, text string) error
	read   func(r io.Reader) (io.Reader, error)
	loaded atomic.Pointer[func()] // called once, after the next Restore
}

func (n *notebook) state() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text
}

func (n *notebook) Apply(entries []engine.Entry, _ []engine.Result) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range entries {
		n.text += string(e.Data) + "\n"
	}
	return nil
}

func (n *notebook) Snapshot() (engine.SnapshotSource, error) {
	text := n.state()
	return engine.SnapshotFunc(func(w io.Writer) error {
		if n.write != nil {
			return n.write(w, text)
		}
		return testbed.Err(io.WriteString(w, text))
	}), nil
}

func (n *notebook) Restore(r io.Reader) (err error) {
	if n.read != nil {
		if r, err = n.read(r); err != nil {
			return err
		}
	}
	text, err := io.ReadAll(r)
	n.mu.Lock()
	n.text = string(text)
	n.mu.Unlock()
	if loaded := n.loaded.Swap(nil); loaded != nil {
		(*loaded)()
	}
	return err
}

func unzip(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) }

// openNotebook opens a node, and waits for its state.
func openNotebook(t *testing.T, dir string, sm engine.StateMachine) *engine.Raft {
	t.Helper()
	node := testbed.OpenAloneIn(t, dir, sm, func(cfg *engine.Config) { cfg.LeaseReads = true })
	if _, err := node.EnsureLinearizable(t.Context()); err != nil {
		t.Fatal(err)
	}
	return node
}

func closeNode(t *testing.T, node *engine.Raft) {
	t.Helper()
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
}

// stopsAtStart returns why a node stops by itself after it was opened.
func stopsAtStart(t *testing.T, dir string, sm engine.StateMachine) error {
	t.Helper()
	node, err := engine.Open(testbed.PlaceAlone(t, engine.Config{NodeID: 1, ClusterID: "sole", Dir: dir, Listen: "127.0.0.1:0"}), sm)
	if err != nil {
		t.Fatal(err)
	}
	testbed.Within(t, "the node to stop", node.Done())
	return node.Close()
}

func TestMachineThatCannotReadItsSnapshotStopsAtItsStart(t *testing.T) {
	t.Parallel()
	unclosed := func(w io.Writer, text string) error { return testbed.Err(io.WriteString(gzip.NewWriter(w), text)) }
	used := t.TempDir()
	node := openNotebook(t, used, new(notebook))
	testbed.Put(t, node, []byte("a"))
	if _, err := node.Trigger().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	closeNode(t, node)

	for name, dir := range map[string]string{"a new node": t.TempDir(), "a new release": used} {
		err := stopsAtStart(t, dir, &notebook{write: unclosed, read: unzip})
		if !errors.As(err, new(*engine.StateMachineError)) || !strings.Contains(err.Error(), "close each compressor") {
			t.Errorf("%s: %v", name, err)
		}
	}
	back := new(notebook)
	if openNotebook(t, used, back); back.state() != "a\n" {
		t.Errorf("the earlier release has %q", back.state())
	}
}

func TestStartsFromItsInitialState(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]string{"empty": "", "seeded": "seed\n", "too large to keep": strings.Repeat("seed\n", 1<<18)} {
		dir, same := t.TempDir(), &notebook{text: seed}
		for n := 1; n <= 3; n++ {
			node := openNotebook(t, dir, same)
			testbed.Put(t, node, []byte("a"))
			if got, want := same.state(), seed+strings.Repeat("a\n", n); got != want {
				t.Fatalf("%s: start %d ends with %q", name, n, strings.TrimPrefix(got, seed))
			}
			if len(seed) > 1<<20 {
				testbed.Until(t, "a first snapshot", func() bool { return node.Metrics().Snapshot.Index > 0 })
			} else if at := node.Metrics().Snapshot; !at.IsZero() {
				t.Fatalf("%s: a snapshot at %v", name, at)
			}
			closeNode(t, node)
		}
	}
}

func TestGroupsOfAHostStartFromTheirOwnInitialStates(t *testing.T) {
	t.Parallel()
	cfg := engine.HostConfig{Config: testbed.PlaceAlone(t, engine.Config{NodeID: 1, ClusterID: "sole", Dir: t.TempDir(), Listen: "127.0.0.1:0"})}
	host, err := engine.OpenHost(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	for i, seed := range []string{"", "", "seed\n", ""} {
		same := &notebook{text: seed}
		for n := 1; n <= 2; n++ {
			node, err := host.Open(engine.GroupID(i+1), engine.GroupConfig{}, same)
			if err == nil && n == 1 {
				err = node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()}))
			}
			if err != nil {
				t.Fatal(err)
			}
			testbed.Until(t, "the group to be ready", func() bool { return node.Ready(t.Context()) == nil })
			testbed.Put(t, node, []byte("a"))
			if closeNode(t, node); same.state() != seed+strings.Repeat("a\n", n) {
				t.Errorf("start %d of group %d ends with %q", n, i+1, same.state())
			}
		}
	}
}

// TestOldEntriesAreReplayedAsBefore: this Restore gets the empty state wrong, which no earlier release
// showed.
func TestOldEntriesAreReplayedAsBefore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node := openNotebook(t, dir, new(notebook))
	testbed.Put(t, node, []byte("a"))
	closeNode(t, node)
	if err := os.Remove(filepath.Join(dir, "snapshot", "1.initial")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		wrong := &notebook{read: func(io.Reader) (io.Reader, error) { return strings.NewReader("\n"), nil }}
		if closeNode(t, openNotebook(t, dir, wrong)); wrong.state() != "a\n" {
			t.Fatalf("the state is %q", wrong.state())
		}
	}
}

func TestInitialStateThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "snapshot", "1.initial")
	node := openNotebook(t, dir, new(notebook))
	testbed.Put(t, node, []byte("a"))
	closeNode(t, node)

	zipped := func() *notebook {
		return &notebook{read: unzip, write: func(w io.Writer, text string) error {
			zip := gzip.NewWriter(w)
			return errors.Join(testbed.Err(io.WriteString(zip, text)), zip.Close())
		}}
	}
	other := zipped()
	if closeNode(t, openNotebook(t, dir, other)); other.state() != "a\n" {
		t.Fatalf("a program with another format has %q", other.state())
	}
	for _, change := range []func() error{
		func() error { return os.Remove(file) },
		func() error { return os.WriteFile(file, []byte("damaged beyond repair"), 0o600) },
	} {
		if err := change(); err != nil {
			t.Fatal(err)
		}
		same := zipped()
		for range 2 {
			if closeNode(t, openNotebook(t, dir, same)); same.state() != "a\n" {
				t.Fatalf("the state is %q", same.state())
			}
		}
	}
}

// uncopied is a notebook whose source locks the state instead of copying it.
type uncopied struct {
	notebook
	// late counts the sources that began after a later Apply.
	late, applies atomic.Int64
	delay         func() // before a source takes the lock
}

func (u *uncopied) Apply(entries []engine.Entry, results []engine.Result) error {
	u.applies.Add(1)
	return u.notebook.Apply(entries, results)
}

func (u *uncopied) Snapshot() (engine.SnapshotSource, error) {
	applies := u.applies.Load()
	return engine.SnapshotFunc(func(w io.Writer) error {
		u.delay()
		if u.applies.Load() != applies {
			u.late.Add(1)
		}
		return testbed.Err(io.WriteString(w, u.state()))
	}), nil
}

func TestSnapshotBeginsBeforeTheNextApply(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		sm := &uncopied{delay: func() { time.Sleep(time.Millisecond) }}
		node := openNotebook(t, t.TempDir(), sm)
		for range 5 {
			var both sync.WaitGroup
			both.Go(func() {
				if _, err := node.Trigger().Snapshot(t.Context()); err != nil {
					t.Error(err)
				}
			})
			for range 50 {
				testbed.Put(t, node, []byte("a"))
				time.Sleep(100 * time.Microsecond)
			}
			both.Wait()
		}
		if late := sm.late.Load(); late > 0 {
			t.Errorf("%d snapshots began after the next Apply", late)
		}
	})
}

func TestSnapshotMayResetItsBuffer(t *testing.T) {
	t.Parallel()
	resetting := func(whenEmpty bool) *notebook {
		return &notebook{
			write: func(w io.Writer, text string) error {
				buffer := bufio.NewWriter(w)
				if text == "" && !whenEmpty {
					return nil
				}
				zip := gzip.NewWriter(w)
				buffer.Reset(zip)
				return errors.Join(testbed.Err(buffer.WriteString(text)), buffer.Flush(), zip.Close())
			},
			read: func(r io.Reader) (io.Reader, error) {
				zip, err := unzip(r)
				if errors.Is(err, io.EOF) {
					return r, nil
				}
				return zip, err
			},
		}
	}
	for _, whenEmpty := range []bool{true, false} {
		dir := t.TempDir()
		node := openNotebook(t, dir, resetting(whenEmpty))
		testbed.Put(t, node, []byte("a"))
		if _, err := node.Trigger().Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		closeNode(t, node)
		again := resetting(whenEmpty)
		if openNotebook(t, dir, again); again.state() != "a\n" {
			t.Errorf("the state is %q", again.state())
		}
	}
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(testing.TB) storagetest.MachinePlace {
			return storagetest.MachinePlace{Open: func() (engine.StateMachine, error) { return resetting(true), nil }}
		},
		Command: func(i int) []byte { return fmt.Append(nil, i%10) },
		State:   func(m engine.StateMachine) (string, error) { return m.(*notebook).state(), nil },
	})
}

func TestRestoreIsRepeatedWithTheSameReader(t *testing.T) {
	t.Parallel()
	const backup = "a\nb\n"
	sm := &notebook{text: backup}
	node := openNotebook(t, t.TempDir(), sm)
	dir := filepath.Join(t.TempDir(), "export")
	if _, err := node.Export(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	export, err := engine.OpenExport(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer export.Close()
	atEnd, afterHeader := strings.NewReader(backup), strings.NewReader("v1"+backup)
	_, _ = atEnd.Seek(0, io.SeekEnd)
	_, _ = afterHeader.Seek(2, io.SeekStart)

	for name, c := range map[string]struct {
		state   io.Reader
		refusal string
	}{
		"an export":               {state: export},
		"a buffer":                {state: bytes.NewBufferString(backup)},
		"a file with a header":    {state: afterHeader},
		"a stream":                {bufio.NewReader(strings.NewReader(backup)), "a failed call has read from"},
		"a file that is all read": {atEnd, "at its end"},
	} {
		testbed.Put(t, node, []byte("later"))
		want := sm.state()
		ctx, cancel := context.WithCancel(t.Context())
		sm.loaded.Store(new(func() { cancel() }))
		_, err := node.Restore(ctx, c.state)
		if cancel(); engine.FateOf(err) != engine.FateNotDone {
			t.Fatalf("%s: the first call returns %v", name, err)
		}
		_, err = node.Restore(t.Context(), c.state)
		if c.refusal == "" {
			want = backup
		}
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: the second call returns %v, want %q", name, err, c.refusal)
		}
		if _, err := node.EnsureLinearizable(t.Context()); err != nil || sm.state() != want {
			t.Errorf("%s: the state is %q, want %q (%v)", name, sm.state(), want, err)
		}
	}
}

func TestRestoreIsRepeatedWithAReaderThatWasReset(t *testing.T) {
	t.Parallel()
	sm := new(notebook)
	node := openNotebook(t, t.TempDir(), sm)
	r := bufio.NewReader(io.MultiReader(strings.NewReader("a\n"), iotest.ErrReader(io.ErrUnexpectedEOF)))
	if _, err := node.Restore(t.Context(), r); !errors.Is(err, engine.ErrRestoreGivenUp) {
		t.Fatal(err)
	}
	r.Reset(strings.NewReader("a\nb\n"))
	if _, err := node.Restore(t.Context(), r); err != nil || sm.state() != "a\nb\n" {
		t.Errorf("the state is %q, and the call returns %v", sm.state(), err)
	}
}

func TestImportIsRepeatedWithTheSameReaders(t *testing.T) {
	t.Parallel()
	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "sole", Dir: t.TempDir(), Listen: "127.0.0.1:0"}}
	first, second := new(notebook), &notebook{read: unzip}
	states := []engine.GroupState{
		{Group: 1, StateMachine: first, State: strings.NewReader("a\n"), At: 1},
		{Group: 2, StateMachine: second, State: bytes.NewBufferString("not compressed at all\n"), At: 1},
	}
	if engine.ImportHostStates(cfg, "", states...) == nil {
		t.Fatal("a state that can't be read is imported")
	}
	second.read = nil
	if err := engine.ImportHostStates(cfg, "", states...); err != nil || first.state() != "a\n" || second.state() != "not compressed at all\n" {
		t.Errorf("the second call gives %q and %q, and returns %v", first.state(), second.state(), err)
	}
}

func TestReadsDoNotSeeAStateThatIsValidated(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		sm := new(notebook)
		node := openNotebook(t, t.TempDir(), sm)
		testbed.Put(t, node, []byte("own"))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		loaded, restored := make(chan struct{}), make(chan error, 1)
		sm.loaded.Store(new(func() {
			close(loaded)
			time.Sleep(time.Second)
			cancel()
		}))
		var seen string
		var others sync.WaitGroup
		// This read has its lease before the trial begins.
		err := node.LeaseRead(t.Context(), func() error {
			if seen == "" {
				others.Go(func() { restored <- testbed.Err(node.Restore(ctx, strings.NewReader("other\n"))) })
				<-loaded
				for name, wait := range map[string]func() error{
					"EnsureLinearizable": func() error { return testbed.Err(node.EnsureLinearizable(t.Context())) },
					"ReadStale":          func() error { return testbed.Err(node.ReadStale(t.Context(), time.Hour)) },
					"WaitApplied":        func() error { return node.WaitApplied(t.Context(), 1) },
				} {
					others.Go(func() {
						if err := wait(); err != nil || sm.state() != "own\n" {
							t.Errorf("%s shows %q, and returns %v", name, sm.state(), err)
						}
					})
				}
			}
			seen = sm.state()
			return nil
		})
		if others.Wait(); err != nil || seen != "own\n" {
			t.Errorf("LeaseRead shows %q, and returns %v", seen, err)
		}
		if err := <-restored; engine.FateOf(err) != engine.FateNotDone {
			t.Errorf("Restore returns %v", err)
		}
	})
}
