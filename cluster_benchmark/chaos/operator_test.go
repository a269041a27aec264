package chaos

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/internal/testenv"
)

// plainly returns a cluster on loopback, not started yet, as faults get it.
func plainly(t *testing.T) *injection {
	t.Helper()
	f, err := newCluster(&Options{
		Nodes: 3, Seed: 1, Dir: testenv.DiskDir(t), Plain: true, Program: os.Args[0], Arguments: []string{"node"}, Tell: func(line string) { t.Log(line) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.close(); err != nil {
			t.Error(err)
		}
	})
	return &injection{cluster: f, random: rand.New(rand.NewPCG(1, 1))}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestRefusedNodeIsReplaced: a node that the engine refuses is replaced, which is no fault. One
// that catches up stays.
func TestRefusedNodeIsReplaced(t *testing.T) {
	t.Parallel()
	s := plainly(t)
	must(t, s.form(t.Context()))
	must(t, s.recover(t.Context()))
	must(t, s.kill(2))
	must(t, s.testbed.Clear(2)) // its peers know it by its old directory
	must(t, s.kill(3))
	must(t, s.start(2))
	must(t, s.start(3))
	must(t, s.readmit(t.Context(), []int{3, 2}))
	must(t, s.recover(t.Context()))
	if s.host(2).node() != 2+idsPerHost || s.host(3).node() != 3 || len(s.wrong.Faults) > 0 {
		t.Errorf("nodes %d and %d, wrong is %v", s.host(2).node(), s.host(3).node(), s.wrong)
	}
}

// TestConnectionThatOutlivesItsProcess uses a connection to another node as one that a kill leaves
// open.
func TestConnectionThatOutlivesItsProcess(t *testing.T) {
	t.Parallel()
	s := plainly(t)
	must(t, s.form(t.Context()))
	must(t, s.recover(t.Context()))
	must(t, s.kill(2))
	s.host(2).close()
	leftover, err := member.Dial(t.Context(), s.host(1).address, member.Options{})
	must(t, err)
	s.host(2).client = leftover

	must(t, s.start(2))
	if leftover.Open() {
		t.Fatal("calls for the new process still use the connection to the old one")
	}
	must(t, s.recover(t.Context()))
}

// TestDocumentedImport: a cluster that is made as the engine's documentation says serves on all
// nodes.
func TestDocumentedImport(t *testing.T) {
	t.Parallel()
	s := plainly(t)
	if serve, err := s.reimport(t.Context(), []string{newExport, emptyDir, newExport}); err != nil || serve != 3 || len(s.wrong.Faults) > 0 {
		t.Errorf("%d nodes serve, %v, wrong is %v", serve, err, s.wrong)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if _, err := s.reimport(ctx, origins[0]); err == nil {
		t.Error("an interrupted strike has an outcome")
	}
}

// TestStatesOfSecondCluster: all states that its nodes call linearizable are equal, and all nodes
// serve where none has a reason to refuse.
func TestStatesOfSecondCluster(t *testing.T) {
	list := func(n int) []uint64 { return slices.Repeat([]uint64{7}, n) }
	whole := exportedValues + 3
	for _, c := range []struct {
		from    []string
		lengths []int
		want    string
	}{
		{origins[0], []int{whole, whole, whole}, ""},
		{origins[0], []int{whole, whole}, unserved},
		{origins[0], []int{3, 3, 3}, unserved},
		{origins[0], nil, unserved},
		{origins[1], nil, ""},
		{origins[1], []int{3, 3}, ""},
		{origins[1], []int{whole, 3}, twoStates}, // though it may look like one that lags
	} {
		var states []safety.State
		for i, n := range c.lengths {
			states = append(states, safety.State{Node: uint64(i + 1), List: list(n)})
		}
		if got := (&second{from: c.from}).check(states); got != c.want {
			t.Errorf("%s with lists of %v: %q, want %q", strings.Join(c.from, ", "), c.lengths, got, c.want)
		}
	}
}
