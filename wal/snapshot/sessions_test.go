package snapshot

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

// sessionsOf is a session table that announces size bytes and is written in two parts.
type sessionsOf struct {
	b    []byte
	size int64
	err  error // returned at the end
}

func (s sessionsOf) Size() int64 { return s.size }

func (s sessionsOf) WriteTo(w io.Writer) (int64, error) {
	half := len(s.b) / 2
	for _, p := range [][]byte{s.b[:half], s.b[half:]} {
		if _, err := w.Write(p); err != nil {
			return 0, err
		}
	}
	return int64(len(s.b)), s.err
}

// TestSessionsFromASource checks that Sessions and SessionsFrom give the same file, and that a
// table of another size than announced is rejected.
func TestSessionsFromASource(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfs.NewMem())
	s := open(t, cfg)
	sessions, state := stateOf(1, 5000), stateOf(2, 3000)
	whole := mustTake(t, s, Meta{Base: baseAt(3, 900), Sessions: sessions}, state)
	pieces := mustTake(t, s, Meta{Base: baseAt(3, 900), SessionsFrom: sessionsOf{sessions, 5000, nil}}, state)
	if whole.ID() != pieces.ID() {
		t.Fatalf("snapshots %v and %v, want one", whole.ID(), pieces.ID())
	}
	checkContent(t, s, pieces, sessions, state)
	broken := errors.New("broken")
	for _, from := range []sessionsOf{{sessions, 4999, nil}, {sessions, 5001, nil}, {sessions, 0, nil}, {sessions, 5000, broken}} {
		if _, err := s.Create(Meta{Base: baseAt(3, 901), SessionsFrom: from}); err == nil || !errors.Is(err, from.err) && from.err != nil {
			t.Errorf("%d bytes that were to be %d, %v: %v", len(from.b), from.size, from.err, err)
		}
	}
	if left := files(t, cfg, ".TEMP"); len(left) > 0 {
		t.Errorf("left over: %v", left)
	}
}

// TestVerifyKeepsNoSessions checks that verifying a file does not keep its sessions in memory, and
// that reading it allocates them once.
func TestVerifyKeepsNoSessions(t *testing.T) {
	cfg := testConfig(vfs.NewMem())
	cfg.ChunkBytes = 64 << 10
	s := open(t, cfg)
	sessions := stateOf(1, 20<<20)
	info := mustTake(t, s, Meta{Base: baseAt(3, 900), Sessions: sessions}, nil)
	allocated := func(fn func()) int {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		fn()
		runtime.ReadMemStats(&after)
		return int(after.TotalAlloc - before.TotalAlloc)
	}
	if n := allocated(func() {
		if err := s.Verify(info); err != nil {
			t.Error(err)
		}
	}); n > 2<<20 {
		t.Errorf("%d bytes were allocated to verify %d bytes of sessions", n, len(sessions))
	}
	if n := allocated(func() { checkContent(t, s, info, sessions, nil) }); n > len(sessions)+2<<20 {
		t.Errorf("%d bytes were allocated to read %d bytes of sessions", n, len(sessions))
	}
}

// TestManySessions writes more sessions than versions before 0.3 accepted.
func TestManySessions(t *testing.T) {
	t.Parallel()
	meta := Meta{Base: baseAt(3, 900)}
	if err := meta.validate(1<<30 + 1); err != nil {
		t.Fatal(err)
	}
	h := header{cluster: "demo", group: 7, base: meta.Base, sessionsBytes: sessionsBytesLimit, chunkBytes: ChunkBytesMin}
	again, err := parseHeader(h.append(nil))
	if err != nil || again.sessionsBytes != h.sessionsBytes || !bytes.Equal(again.append(nil), h.append(nil)) {
		t.Fatalf("read back as %+v, %v", again, err)
	}
}
