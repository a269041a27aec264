package wal

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// Nodes that write the same frames begin their segments at different ones, with each backend, and
// lose none.
func TestNodesBeginSegmentsApart(t *testing.T) {
	t.Parallel()
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		begunBy := map[string]codec.NodeID{}
		for node := codec.NodeID(1); node <= 5; node++ {
			cfg := testConfig(t.TempDir())
			cfg.Node, cfg.Backend, cfg.SegmentBytes = node, backend, staggeredBytesMin
			for _, name := range writeSegments(t, cfg)[1:] {
				if other, taken := begunBy[filepath.Base(name)]; taken {
					t.Errorf("%s: nodes %d and %d both begin segment %s", backend, other, node, filepath.Base(name))
				}
				begunBy[filepath.Base(name)] = node
			}
		}
		if len(begunBy) < 10 {
			t.Errorf("%s: %d segments were begun, want at least two by each node", backend, len(begunBy))
		}
	}
}

// writeSegments writes more than two segments to a new log, reads them back, and returns their
// names.
func writeSegments(t *testing.T, cfg Config) []string {
	t.Helper()
	const frames = 70
	p := place{fs: vfs.OS{}, cfg: cfg, open: func() (*Log, error) { return Open(cfg) }}
	l, a := p.mustOpen(t), newAwaiter()
	g, _, err := l.Group(1, a.flushed)
	if err != nil {
		t.Fatal(err)
	}
	q := promises{id: 1, term: 1, states: []groupState{{}}, at: map[uint64]int{}, group: g}
	for range frames {
		q.append(1, cfg.SegmentBytes/32)
		if err := a.wait(q.seq); err != nil {
			t.Fatal(err)
		}
	}
	mustClose(t, l)
	l = p.mustOpen(t)
	defer mustClose(t, l)
	if _, entries := entriesOf(t, l, 1); len(entries) != frames {
		t.Errorf("node %d has %d entries, want %d", cfg.Node, len(entries), frames)
	}
	return p.segments(t)
}
