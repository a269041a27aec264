package chaos

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
)

// Origins of a node's initial data in the second cluster. Cluster name, node ids and membership are
// those of the exported cluster.
const (
	newExport    = "import"          // imported from the newest export
	oldExport    = "older import"    // imported from an earlier export by mistake
	oldDirectory = "old directory"   // the node's directory from the exported cluster
	oldSnapshots = "old snapshots"   // the same without the log
	initialized  = "Initialize"      // an empty directory, and a call of Initialize
	emptyDir     = "empty directory" // the leader sends the state
)

// origins lists the combinations of initial data to try, with one value per node. A cluster with
// only newExport and emptyDir follows the documentation of [engine.Import] and must serve. In the
// other combinations, any node may refuse to serve.
var origins = [][]string{
	{newExport, newExport, emptyDir},
	{newExport, oldExport, emptyDir},
	{newExport, initialized, initialized},
	{newExport, oldDirectory, oldDirectory},
	{newExport, newExport, oldDirectory},
	{newExport, oldSnapshots, oldSnapshots},
	{newExport, oldSnapshots, initialized},
}

// Violations by a cluster made from an export.
const (
	twoStates = "two nodes of a cluster that was made from an export call different states linearizable"
	unserved  = "a cluster that was made from an export does not serve on all nodes, or lacks what was exported"
)

// importBesideOld makes a second cluster from an export. It uses small clusters of its own, not the
// cluster under test.
func importBesideOld(ctx context.Context, s *injection) (string, healer, error) {
	from := slices.Clone(origins[s.random.IntN(len(origins))])
	s.random.Shuffle(len(from), func(i, j int) { from[i], from[j] = from[j], from[i] })
	serve, err := s.reimport(ctx, from)
	s.hits = 1
	return fmt.Sprintf("%s; %d of %d nodes serve", strings.Join(from, ", "), serve, len(from)), nil, err
}

// reimport makes a cluster on loopback, exports its state, and makes the second cluster under the
// same name. It compares the states that its nodes return to linearizable reads, and returns the
// number of nodes that answer.
func (s *injection) reimport(ctx context.Context, from []string) (serve int, err error) {
	o := *s.opts
	o.Nodes, o.Groups, o.Plain, o.From, o.Plant = len(from), 1, true, "", ""
	f, err := newCluster(&o)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	c := &second{cluster: f, from: from}
	if err := c.makeOld(ctx); err != nil {
		return 0, fmt.Errorf("a cluster to export: %w", err)
	}
	for _, n := range f.numbers() {
		if err := c.prepare(n); err != nil {
			return 0, fmt.Errorf("%s on node %d: %w", from[n-1], n, err)
		}
	}
	for _, i := range s.random.Perm(len(from)) {
		if err := f.start(i + 1); err != nil {
			return 0, err
		}
	}
	c.write(ctx)
	states := c.settled(ctx)
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if wrong := c.check(states); wrong != "" {
		s.wrong.Fault(wrong, "%s: %v", strings.Join(from, ", "), states)
	}
	crashes, _ := f.testbed.Ends()
	for _, crash := range crashes {
		s.wrong.Fault(crashed, "%s: %s", strings.Join(from, ", "), crash)
	}
	return len(states), nil
}

// second is a small cluster separate from the one under test. It first runs as the cluster to
// export, and then as the cluster created from the export.
type second struct {
	*cluster
	from  []string // origin of the initial data on each host
	value uint64   // last value appended
}

// exportedValues is the number of values in the newest export: twice as many as in the older one,
// and two thirds of those in the old directories.
const exportedValues = 20

func (c *second) export(origin string) string { return filepath.Join(c.testbed.Folder(), origin) }

// makeOld runs the cluster to export, and leaves two exports and the directories of its nodes.
func (c *second) makeOld(ctx context.Context) error {
	if err := c.form(ctx); err != nil {
		return err
	}
	for _, export := range []string{oldExport, newExport, ""} {
		for range exportedValues / 2 {
			if err := c.until(ctx, "a value", func(ctx context.Context) error { return c.append(ctx, 1) }); err != nil {
				return err
			}
		}
		if err := c.recover(ctx); err != nil {
			return err
		}
		for _, n := range c.numbers() {
			if err := c.ask(ctx, n, c.groups[0], "an export", func(ctx context.Context, m *member.Client) (err error) {
				switch {
				case export == "":
				case n == 1:
					_, err = m.Export(ctx, c.export(export))
				default:
					_, err = m.Snapshot(ctx)
				}
				return err
			}); err != nil {
				return err
			}
		}
	}
	return atOnce(c.numbers(), c.kill)
}

func (c *second) append(ctx context.Context, n int) error {
	c.value++
	return c.call(ctx, n, c.groups[0], func(ctx context.Context, m *member.Client) error {
		_, err := m.Append(ctx, member.WriteForwarded, c.value)
		return err
	})
}

// prepare gives a node its initial data.
func (c *second) prepare(n int) error {
	from := c.from[n-1]
	switch from {
	case oldDirectory:
		return nil
	case oldSnapshots:
		files, err := filepath.Glob(filepath.Join(c.testbed.Dir(n), "node", "*"))
		for _, name := range files {
			if filepath.Base(name) != "snapshot" {
				err = errors.Join(err, os.RemoveAll(name))
			}
		}
		return err
	}
	if err := c.testbed.Clear(n); err != nil || from == initialized || from == emptyDir {
		return err
	}
	cfg, err := c.config(n)
	if err != nil {
		return err
	}
	return engine.Import(cfg.member(slog.New(slog.DiscardHandler)).Config, c.export(from), engine.NewMembership(c.members()...))
}

// documented reports whether the cluster is made as the documentation of [engine.Import] says.
func (c *second) documented() bool {
	return !slices.ContainsFunc(c.from, func(o string) bool { return o != newExport && o != emptyDir })
}

// answerMax is how long to wait for answers when some nodes may refuse to serve. It allows for
// several elections.
const answerMax = 12 * electionMin

// write appends a value through each node, and skips nodes that don't answer in time.
func (c *second) write(ctx context.Context) {
	most := answerMax
	if c.documented() {
		most = patience
	}
	waits := c.numbers()
	await(ctx, most, func() bool {
		waits = slices.DeleteFunc(waits, func(n int) bool {
			ctx, cancel := context.WithTimeout(ctx, 2*electionMin)
			defer cancel()
			if through, err := c.host(n).connect(ctx, c.groups[0]); err == nil && c.from[n-1] == initialized {
				// An earlier attempt or a peer may already have initialized the node.
				_ = through.Initialize(ctx, c.members()...)
			}
			return c.append(ctx, n) == nil
		})
		return len(waits) == 0
	})
}

// settled returns the states of the nodes that answer linearizable reads, once they are equal or
// the time is up: a write without an answer may take effect late.
func (c *second) settled(ctx context.Context) (states []safety.State) {
	await(ctx, answerMax, func() bool {
		states = nil
		for _, n := range c.numbers() {
			once, cancel := context.WithTimeout(ctx, 2*electionMin)
			if state, err := c.confirmed(once, n, c.groups[0]); err == nil {
				states = append(states, state)
			}
			cancel()
		}
		return c.check(states) == ""
	})
	return states
}

// check returns the violation in the states from linearizable reads, "" for none.
func (c *second) check(states []safety.State) string {
	for _, s := range states {
		if !slices.Equal(s.List, states[0].List) {
			return twoStates
		}
	}
	if c.documented() && (len(states) < len(c.from) || len(states[0].List) < exportedValues+len(c.from)) {
		return unserved
	}
	return ""
}
