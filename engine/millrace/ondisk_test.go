package main

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

// counter is a state machine whose memory stands for its disk. Its state is its last entry.
type counter struct{ last engine.LogID }

func (c *counter) Apply(entries []engine.Entry, _ []engine.Result) error {
	c.last = entries[len(entries)-1].ID
	return nil
}

func (c *counter) Applied() (engine.LogID, error) { return c.last, nil }
func (c *counter) Sync() (engine.LogID, error)    { return c.last, nil }
func (c *counter) Restore(r io.Reader) error      { return json.NewDecoder(r).Decode(&c.last) }

func (c *counter) Snapshot() (engine.SnapshotSource, error) {
	b, err := json.Marshal(c.last)
	return source{bytes.NewReader(b)}, err
}

// TestStateOnDiskIsNoBackup: the tools warn exactly if the directory can't rebuild the state.
func TestStateOnDiskIsNoBackup(t *testing.T) {
	t.Parallel()
	for _, held := range []string{"the whole log", "an export", "neither"} {
		t.Run(held, func(t *testing.T) {
			t.Parallel()
			data, state := filepath.Join(t.TempDir(), "data"), new(counter)
			closed(t, write(t, "old", data, "a"))
			cfg := engine.Config{NodeID: 1, ClusterID: "old", Dir: data, Listen: "127.0.0.1:0"}
			if held != "the whole log" {
				cfg.Keep.Entries = -1
			}
			node, err := engine.Open(cfg, state)
			if err != nil {
				t.Fatal(err)
			}
			leads(t, node)
			result, err := node.Propose(t.Context(), []byte("b"))
			if err == nil {
				_, err = node.Trigger().Snapshot(t.Context())
			}
			if err == nil && held != "the whole log" {
				_, err = node.Wait(t.Context(), engine.PurgedAtLeast(1))
			}
			if err == nil && held == "an export" {
				_, err = node.Export(t.Context(), t.TempDir())
			}
			if err != nil {
				t.Fatal(err)
			}
			closed(t, node)

			needs := held == "neither"
			if d, err := (engine.StoppedNode{Dir: data}).Examine(); err != nil || d.NeedsStateFiles != needs || d.Missing != nil || d.Lacks != nil {
				t.Errorf("Examine returns %+v, %v", d, err)
			}
			recovered := filepath.Join(t.TempDir(), "new")
			for _, args := range [][]string{
				{"examine", data}, {"dump", data}, {"recover", data, recovered, "--cluster", "new", "--address", "127.0.0.1:1"}, {"examine", recovered},
			} {
				stdout, stderr := millrace(t, 0, args...)
				text := stdout + stderr
				if strings.Contains(text, "own files are needed") != needs || strings.Contains(text, "is missing") || (needs && strings.Contains(text, "all data")) {
					t.Errorf("%s prints %s", args[0], text)
				}
			}

			cfg.ClusterID, cfg.Dir = "new", recovered
			if !needs {
				state = new(counter)
			} else if _, err := engine.Open(cfg, new(counter)); err == nil || !strings.Contains(err.Error(), "own files") {
				t.Fatalf("without the state, Open returns %v", err)
			}
			node, err = engine.Open(cfg, state)
			if err != nil {
				t.Fatal(err)
			}
			defer closed(t, node)
			leads(t, node)
			if _, err := node.EnsureLinearizable(t.Context()); err != nil || state.last != result.LogID {
				t.Errorf("the recovered node lacks the write: %v", err)
			}
		})
	}
}

// TestExamineWarnsOfEveryGroup, although it describes none without --group.
func TestExamineWarnsOfEveryGroup(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := engine.Config{NodeID: 1, ClusterID: "shards", Dir: t.TempDir(), Listen: "127.0.0.1:0", Keep: engine.LogKeep{Entries: -1}}
	host, err := engine.OpenHost(engine.HostConfig{Config: cfg})
	check(err)
	for i, state := range []engine.StateMachine{new(lines), new(counter)} {
		group, err := host.Open(engine.GroupID(i+1), engine.GroupConfig{}, state)
		check(err)
		check(group.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()})))
		leads(t, group)
		_, err = group.Propose(t.Context(), []byte("a"))
		check(err)
		_, err = group.Trigger().Snapshot(t.Context())
		check(err)
		_, err = group.Wait(t.Context(), engine.PurgedAtLeast(1))
		check(err)
	}
	check(host.Close())
	if out, _ := millrace(t, 0, "examine", cfg.Dir); !strings.Contains(out, "own files are needed too, for the groups [2]") {
		t.Errorf("examine prints %s", out)
	}
}
