package snapshot

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// drafted returns a receiver that has the first bytes of a snapshot, without its ID.
func drafted(t *testing.T, s *Store, o outgoing, bytes int64) *Receiver {
	t.Helper()
	r, err := s.ReceiveDraft(o.info.Base.ID)
	if err != nil {
		t.Fatal(err)
	}
	send(t, r, o, bytes, 700)
	return r
}

func wantNoFiles(t *testing.T, cfg Config) {
	t.Helper()
	if names := files(t, cfg, ""); len(names) > 0 {
		t.Errorf("the files %q are left", names)
	}
}

// TestDraftHidesItsFooter: peers must not complete a snapshot that its writer could not.
func TestDraftHidesItsFooter(t *testing.T) {
	s := open(t, testConfig(vfs.NewMem()))
	w, err := s.Create(Meta{Base: baseAt(1, 10)})
	if err != nil {
		t.Fatal(err)
	}
	before, _, _ := w.Draft().Written()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Commit(); !errors.Is(err, ErrClosed) {
		t.Fatalf("commit to a closed store: %v", err)
	}
	if n, id, err := w.Draft().Written(); n != before || id != (codec.SnapshotID{}) || !errors.Is(err, ErrClosed) {
		t.Errorf("%d bytes of %v, %v; want %d, no ID, and the writer's error", n, id, err, before)
	}
	if _, err := w.Draft().Open(); !errors.Is(err, ErrClosed) {
		t.Errorf("opening it: %v, want the writer's error", err)
	}
}

func TestDraftWithAWrongID(t *testing.T) {
	o := offer(t, 10, 5000)
	for name, change := range map[string]func(*codec.SnapshotID){
		"none":        nil,
		"another log": func(id *codec.SnapshotID) { id.Log.Index++ },
		"too small":   func(id *codec.SnapshotID) { id.Size = 3000 },
		"too large":   func(id *codec.SnapshotID) { id.Size++ },
		"other hash":  func(id *codec.SnapshotID) { id.Hash[31]++ },
	} {
		cfg := testConfig(vfs.NewMem())
		r := drafted(t, open(t, cfg), o, 3000)
		var err error
		if id := o.info.ID(); change != nil {
			change(&id)
			err = r.Identify(id)
		}
		if err == nil {
			err = r.Write(3000, o.bytes[3000:])
		}
		if !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("%s: %v, want %v", name, err, codec.ErrCorrupt)
		}
		wantNoFiles(t, cfg)
	}
}

// TestDraftReplacesAnInterruptedTransfer, and is replaced in turn.
func TestDraftReplacesAnInterruptedTransfer(t *testing.T) {
	cfg, o := testConfig(vfs.NewMem()), offer(t, 10, 5000)
	s := open(t, cfg)
	if err := receive(t, s, o).Close(); err != nil {
		t.Fatal(err)
	}
	r := drafted(t, s, o, 3000)
	if names := files(t, cfg, partSuffix); len(names) > 0 {
		t.Errorf("%q is left beside the draft", names)
	}
	next := receive(t, s, o)
	send(t, next, o, o.info.Size, 700)
	finish(t, s, next, o)
	if err := r.Identify(o.info.ID()); !errors.Is(err, ErrClosed) || len(files(t, cfg, tempSuffix)) > 0 {
		t.Errorf("the replaced draft: %v and the files %q, want %v and none", err, files(t, cfg, tempSuffix), ErrClosed)
	}
}

// TestDraftDoesNotOutlastItsStore: the next one deletes it, as all versions do with such a name.
func TestDraftDoesNotOutlastItsStore(t *testing.T) {
	cfg := testConfig(vfs.NewMem())
	s := open(t, cfg)
	drafted(t, s, offer(t, 10, 5000), 3000)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	open(t, cfg)
	wantNoFiles(t, cfg)
}

// TestDamageAfterReceivingIsFound, although the hash is not computed again.
func TestDamageAfterReceivingIsFound(t *testing.T) {
	mem, o := vfs.NewMem(), offer(t, 10, 2500)
	s := open(t, testConfig(mem))
	r := drafted(t, s, o, 1000)
	if err := r.Identify(o.info.ID()); err != nil {
		t.Fatal(err)
	}
	send(t, r, o, o.info.Size, 700)
	finish(t, s, r, o)
	flip := func(at int64) {
		if err := vfstest.Flip(mem, s.path(snapshotName(o.info.ID())), at, 4); err != nil {
			t.Fatal(err)
		}
	}
	for at := range o.info.Size {
		flip(at)
		if _, _, err := content(s, o.info); err == nil {
			t.Fatalf("a flipped bit at offset %d was not found", at)
		}
		flip(at)
	}
}
