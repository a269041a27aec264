package snapshots

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// poisoned is a state machine that fails at one command.
type poisoned struct{ testbed.KeptRegister }

var errPoison = errors.New("this command can't be applied")

func (p *poisoned) Apply(entries []engine.Entry, results []engine.Result) error {
	for _, e := range entries {
		if bytes.Equal(e.Data, []byte("poison")) {
			return errPoison
		}
	}
	return p.KeptRegister.Apply(entries, results)
}

func poisonable(codec.NodeID) (engine.StateMachine, *testbed.Register) {
	sm := &poisoned{testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}}
	return sm, &sm.Register
}

// TestRecoverUpToAnEntry: an entry in the middle of a batch stops every node, at each start. The
// entries before it become a new cluster.
func TestRecoverUpToAnEntry(t *testing.T) {
	t.Parallel()
	o := testbed.Options{Nodes: 1, TCP: true, Adjust: testbed.Still, Machine: poisonable}
	c := testbed.Start(t, o)
	for n := range 10 {
		c.Propose(fmt.Sprint(n))
	}
	c.Agree(10)
	for id := range c.Nodes {
		c.Snapshot(id)
	}
	first := c.Propose("behind the snapshot").LogID.Index
	leader := c.Leader()
	if _, err := leader.ProposeBatch(t.Context(), [][]byte{[]byte("good"), []byte("poison"), []byte("behind")}); !errors.As(err, new(*engine.UnknownError)) {
		t.Fatalf("the poison: %v", err)
	}
	for id, n := range c.Nodes {
		<-n.Done()
		var failed *engine.StateMachineError
		if err := n.Err(); !errors.As(err, &failed) || failed.First > first+2 || failed.Last < first+2 {
			t.Fatalf("node %d ended with %v, want the entry %d", id, err, first+2)
		}
		_ = n.Close()
		delete(c.Nodes, id)
	}
	id := leader.NodeID()
	cfg := c.Configs[id]
	sm, _ := poisonable(id)
	again, err := engine.Open(cfg, sm)
	if err != nil {
		t.Fatal(err)
	}
	_ = again.Close()

	all := engine.StoppedNode{Dir: cfg.Dir}
	before := testbed.Contents(t, all.Dir)
	whole, err := all.Examine()
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []engine.Index{1, whole.Snapshot.Index - 1, whole.Last.Index + 1} {
		_, err := engine.StoppedNode{Dir: cfg.Dir, UpTo: at}.Examine()
		want := fmt.Sprintf("UpTo %d, want an entry from %d to %d", at, whole.Snapshot.Index, whole.Last.Index)
		if !errors.As(err, new(*engine.ArgumentError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("cut at %d: %v, want %q", at, err, want)
		}
	}
	from := engine.StoppedNode{Dir: cfg.Dir, UpTo: first + 1}
	if data, err := from.Examine(); err != nil || data.Last.Index != first+1 || data.Lacks != nil || data.Commit > first+1 {
		t.Errorf("cut at %d it holds %+v, %v", first+1, data, err)
	}
	var last engine.Index
	for e, err := range from.ReadLog(0, 0) {
		if last = e.ID.Index; err != nil {
			t.Error(err)
		}
	}
	if last != from.UpTo {
		t.Errorf("its log ends with %d, want %d", last, from.UpTo)
	}

	lines := &testbed.LogLines{}
	cfg.NodeID, cfg.ClusterID, cfg.Dir = 1, "recovered", filepath.Join(t.TempDir(), "new")
	cfg.Logger = slog.New(slog.NewTextHandler(lines, nil))
	if err := engine.Recover(cfg, from, cfg.Listen); err != nil {
		t.Fatal(err)
	}
	if lines.Count("certificates that name the old one") != 1 {
		t.Error("nothing says that certificates must be replaced")
	}
	sm, state := poisonable(1)
	r, err := engine.Open(cfg, sm)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := r.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := r.Propose(t.Context(), []byte("new")); err != nil || string(got.Data) != "13" {
		t.Errorf("the first new entry: %q, %v, want the 13th", got.Data, err)
	}
	if want := []string{"behind the snapshot", "good", "new"}; !slices.Equal(state.Datas[10:], want) {
		t.Errorf("it holds %q behind the snapshot, want %q", state.Datas[10:], want)
	}
	if !equalFiles(before, testbed.Contents(t, all.Dir)) {
		t.Error("the old data have changed")
	}
}
