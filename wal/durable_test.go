package wal

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
)

// A cleanly closed log detects that its newest segments are missing or incomplete, and names the
// file.
func TestNewestSegmentIsMissed(t *testing.T) {
	t.Parallel()
	eachPlace(t, func(t *testing.T, p place) {
		model, before, segments := three(t, p)
		newest, second := segments[len(segments)-1], segments[len(segments)-2]
		whole := before[newest]
		starts := recordStarts(t, whole)
		note := filepath.Join(p.cfg.Dir, hintName)
		for name, c := range map[string]struct {
			change func()
			want   string // named by the error
		}{
			"removed":             {func() { remove(t, p, newest) }, newest},
			"the last two":        {func() { remove(t, p, newest); remove(t, p, second) }, newest},
			"an older copy":       {func() { p.write(t, newest, whole[:starts[len(starts)-3]]) }, newest},
			"a copy of its zeros": {func() { p.write(t, newest, make([]byte, len(whole))) }, newest},
			"a torn copy":         {func() { p.write(t, newest, whole[:starts[len(starts)-3]+9]) }, newest},
			"with an old note":    {func() { remove(t, p, newest); p.write(t, note, durableHint{3, 1}.append(nil, mustIdentity(t, p))) }, ""},
			"without the note":    {func() { remove(t, p, newest); remove(t, p, note) }, ""},
			"with half a note":    {func() { remove(t, p, newest); p.write(t, note, before[note][:hintSize/2]) }, ""},
			"with a rotten one":   {func() { remove(t, p, newest); p.write(t, note, bytes.Repeat([]byte{7}, hintSize)) }, ""},
			"another log's":       {func() { remove(t, p, newest); p.write(t, note, durableHint{1 << 40, 1}.append(nil, 7)) }, ""},
			"only the seal":       {func() { p.write(t, newest, whole[:starts[len(starts)-2]]) }, ""},
		} {
			p.restore(t, before)
			if c.change(); c.want != "" {
				refused(t, p, name, c.want, note, "Restore the newest copy of the file")
				continue
			}
			l, err := p.open()
			if err != nil {
				t.Errorf("%s: %v, want a log that ends earlier", name, err)
				continue
			}
			if _, entries := entriesOf(t, l, 1); len(entries) == 0 || !sameEntries(entries, model.entries[:len(entries)]) {
				t.Errorf("%s: %d entries held", name, len(entries))
			}
			mustClose(t, l)
		}
	})
}

// The hint also follows a log in which each batch fills a segment, so that the newest one is always
// empty.
func TestHintFollowsBatchesThatFillSegments(t *testing.T) {
	t.Parallel()
	w := newWorldOf(1)
	w.cfg.Backend = BackendDirect
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		w.groups[0].append(1, w.cfg.SegmentBytes)
		w.pump()
	}
	w.mem.Kill()
	p := place{fs: w.mem, cfg: w.cfg, open: func() (*Log, error) { return w.openLog(w.mem) }}
	segments := p.segments(t)
	for _, gone := range segments[len(segments)-2:] {
		remove(t, p, gone)
	}
	refused(t, p, "killed", p.cfg.Dir)
}

// A log that was killed after it wrote a segment's second record misses that segment too.
func TestNewestSegmentIsMissedAfterAKill(t *testing.T) {
	t.Parallel()
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		w := newWorldOf(1)
		w.cfg.Backend = backend
		if err := w.open(); err != nil {
			t.Fatal(err)
		}
		for range 43 {
			w.groups[0].append(1, 300)
			w.pump()
		}
		w.mem.Kill()
		p := place{fs: w.mem, cfg: w.cfg, open: func() (*Log, error) { return w.openLog(w.mem) }}
		before, segments := p.image(t), p.segments(t)
		for _, gone := range slices.Backward(segments) {
			remove(t, p, gone)
			refused(t, p, "killed", p.cfg.Dir)
		}
		p.restore(t, before)
		if err := w.open(); err != nil {
			t.Error(err)
		}
	}
}

// Version 0.1 appends records without updating the hint. That does not mean that a file is missing.
func TestOldHint(t *testing.T) {
	t.Parallel()
	p := places(t)[1]
	model := session(t, p, 20, 300)
	note := filepath.Join(p.cfg.Dir, hintName)
	old := p.read(t, note)
	l := p.mustOpen(t)
	openInto(model, l)
	for range 40 {
		model.must(model.append(1, 300))
	}
	model.must(model.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: codec.LeaderID{Term: 9, Node: 1}}}))
	mustClose(t, l)
	p.write(t, note, old)
	holds(t, p, []*driver{model}, true)
}

func TestUnreadableHint(t *testing.T) {
	t.Parallel()
	eachPlace(t, func(t *testing.T, p place) {
		model := session(t, p, 20, 300)
		note := filepath.Join(p.cfg.Dir, hintName)
		remove(t, p, note)
		if err := p.fs.Mkdir(note, folderPerm); err != nil {
			t.Fatal(err)
		}
		holds(t, p, []*driver{model}, true)
	})
}
