package observability

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLogsAndErrorsHoldNoValues runs a cluster through everything that it logs, at every level, and
// checks that no record, error or event has data of proposals.
func TestLogsAndErrorsHoldNoValues(t *testing.T) {
	t.Parallel()
	const marker = "s3cret-Value"
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		var lines testbed.LogLines
		o.Cables = true
		o.Adjust = func(cfg *engine.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelDebug - 100}))
			cfg.ProposalBytesMax = 1 << 10
			testbed.LongTimeouts(cfg)
		}
		c := testbed.Start(t, o)
		said := func(what any) { fmt.Fprintf(&lines, "%v %+v\n", what, what) }
		for _, n := range c.Nodes {
			s := testbed.Events(t, n)
			defer func() {
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				for e := range s.All(ctx) {
					said(e)
				}
			}()
		}
		for n := range 50 {
			c.Propose(fmt.Sprint(marker, n))
		}
		c.Agree(50)
		leader := c.Leader()
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
		_, err := leader.Propose(t.Context(), []byte(marker))
		said(err)
		if !errors.As(err, new(*engine.UnknownError)) {
			t.Errorf("a proposal on a leader that is cut off: %v", err)
		}
		_, err = leader.Propose(t.Context(), []byte(marker))
		said(err)
		c.Cables.Heal()
		c.Propose(marker + "healed")
		leader = c.Leader()
		_, err = leader.Propose(t.Context(), []byte(strings.Repeat(marker, 100)))
		said(err)
		c.Change(engine.Demote(c.Others(leader.NodeID())[0]))
		failing := c.Machines[leader.NodeID()]
		failing.Mu.Lock()
		failing.Fail = errors.New("the machine's own words")
		failing.Mu.Unlock()
		_, err = leader.Propose(t.Context(), []byte(marker))
		said(err)
		testbed.Within(t, "a node whose state machine failed", leader.Done())
		said(leader.Err())
		if !errors.As(leader.Err(), new(*engine.StateMachineError)) {
			t.Errorf("the node stopped because of %v", leader.Err())
		}
		said(leader.Close())
		delete(c.Nodes, leader.NodeID())
		if o.TCP {
			testbed.Until(t, "the network to log that a connection has ended", func() bool { return lines.Count("component=network") > 0 })
		}
		for id := range c.Nodes {
			c.Close(id)
		}
		for _, component := range []engine.Component{engine.ComponentConsensus, engine.ComponentStateMachine, engine.ComponentAPI} {
			if lines.Count("component="+string(component)) == 0 {
				t.Errorf("nothing was logged by the component %s", component)
			}
		}
		if n := lines.Count(marker); n > 0 || lines.Count("level=DEBUG") == 0 {
			text := lines.Text.String()
			at := max(0, strings.Index(text, marker))
			t.Errorf("%d values among the lines, first in: %s", n, text[max(0, at-200):min(len(text), at+200)])
		}
	})
}

// TestSlowInspectIsLogged, since it blocks the node.
func TestSlowInspectIsLogged(t *testing.T) { testbed.Watched(t, testSlowInspectIsLogged) }

func testSlowInspectIsLogged(t *testing.T) {
	var lines testbed.LogLines
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(cfg *engine.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&lines, nil)) })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := r.Inspect(t.Context(), func(*engine.View) { <-ctx.Done() }); err != nil {
		t.Fatal(err)
	}
	if lines.Count("blocked the node") != 1 {
		t.Error("no line says that the function was slow")
	}
}
