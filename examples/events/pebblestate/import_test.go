package pebblestate

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// TestStatesOfAWriterReachANode starts a cluster from one state, and loads another while it runs.
func TestStatesOfAWriterReachANode(t *testing.T) {
	state := func(key string) *bytes.Buffer {
		var b bytes.Buffer
		w := NewWriter(&b)
		check(t, errors.Join(w.Add([]byte(key), []byte("1")), w.Close()))
		return &b
	}
	s := open(t, vfs.NewMem())
	cfg := engine.Config{NodeID: 1, ClusterID: "notes", Dir: t.TempDir(), Listen: loopback.Address(t)}
	check(t, engine.ImportState(cfg, notes{s}, state("imported"), 1000, cfg.Listen))
	node, err := engine.Open(cfg, notes{s})
	check(t, err)
	defer func() { check(t, node.Close()) }()
	_, err = node.WaitLeader(t.Context())
	check(t, err)

	writeAndExpect := func(want string) {
		t.Helper()
		result, err := node.Propose(t.Context(), []byte("written=2"))
		check(t, err)
		if got, err := contents(s); got != want || err != nil || result.LogID.Index <= 1000 {
			t.Errorf("got %q, %v at %v, want %q above index 1000", got, err, result.LogID, want)
		}
	}
	writeAndExpect("imported=1 written=2")
	_, err = node.Restore(t.Context(), state("restored"))
	check(t, err)
	writeAndExpect("restored=1 written=2")
}
