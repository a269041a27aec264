package hosts

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestStoppedLogs reads what hosts with several groups have written, after their end.
func TestStoppedLogs(t *testing.T) { testbed.Virtually(t, testStoppedLogs) }

func testStoppedLogs(t *testing.T) {
	h := testbed.StartHosts(t, 1, 7)
	h.Initialize(1, 7)
	for _, group := range []engine.GroupID{1, 7} {
		for n := range 5 {
			h.Write(0, group, fmt.Sprintf("group %d entry %d", group, n))
		}
	}
	for _, host := range h.Hosts {
		if err := host.Close(); err != nil {
			t.Fatal(err)
		}
	}
	var read atomic.Int64
	best := engine.LogID{}
	for i := range h.Hosts {
		node := engine.StoppedNode{Dir: h.Dir + fmt.Sprint("/", i+1), Group: 7, BytesRead: &read}
		before := testbed.Contents(t, node.Dir)
		data, err := node.Examine()
		if err != nil || !slices.Equal(data.Groups, []engine.GroupStatus{{Group: 1}, {Group: 7}}) || data.Lacks != nil || read.Load() == 0 {
			t.Fatalf("host %d has %+v, %v, after %d bytes", i+1, data, err, read.Load())
		}
		var texts []string
		next := data.First
		for e, err := range node.ReadLog(0, 0) {
			if err != nil || e.ID.Index != next {
				t.Fatalf("entry %v, %v, want %d", e.ID, err, next)
			}
			if next++; e.Kind == engine.EntryNormal {
				texts = append(texts, string(e.Data))
			}
		}
		if data.Last.Compare(best) > 0 {
			best = data.Last
			if len(texts) != 5 || texts[4] != "group 7 entry 4" || next != data.Last.Index+1 {
				t.Errorf("host %d has %q", i+1, texts)
			}
			from, to, count := data.Last.Index-2, data.Last.Index-1, 0
			for e, err := range node.ReadLog(from, to) {
				if count++; err != nil || e.ID.Index < from || e.ID.Index > to {
					t.Errorf("entry %v, %v, want %d to %d", e.ID, err, from, to)
				}
			}
			if count != 2 {
				t.Errorf("%d entries, want 2", count)
			}
		}
		if !maps.Equal(before, testbed.Contents(t, node.Dir)) {
			t.Errorf("reading has changed %s", node.Dir)
		}
		wants := func(what string, err error) {
			t.Helper()
			if !errors.As(err, new(*engine.ArgumentError)) {
				t.Errorf("%s: %v, want an ArgumentError", what, err)
			}
		}
		for _, err := range node.ReadLog(3, 2) {
			wants("entries 3 to 2", err)
		}
		wants("recovery of group 7", engine.Recover(engine.Config{NodeID: 1, ClusterID: "new", Dir: t.TempDir(), Listen: "127.0.0.1:0"}, node, "127.0.0.1:1"))
		node.Group = 3
		_, err = node.Examine()
		wants("group 3", err)
	}
}
