package writes

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/engine"
)

// choosy is a state machine that accepts only the command "good".
type choosy struct{ applied atomic.Int64 }

func (c *choosy) Apply(entries []engine.Entry, _ []engine.Result) error {
	c.applied.Add(int64(len(entries)))
	return nil
}

func (*choosy) CheckBeforeProposal(data []byte) error {
	if string(data) != "good" {
		return errors.New("it is not good")
	}
	return nil
}

func TestEveryWriteAsksTheProposalChecker(t *testing.T) {
	t.Parallel()
	ctx, state := t.Context(), new(choosy)
	node, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "choosy", Dir: t.TempDir(), Listen: "127.0.0.1:0"}, state)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		t.Fatal(err)
	}
	if _, err := node.WaitLeader(ctx); err != nil {
		t.Fatal(err)
	}
	session, err := node.OpenSession(ctx)
	if err != nil {
		t.Fatal(err)
	}
	bad, ignore := []byte("bad"), func(engine.Result, error) {}
	errorOf := func(_ any, err error) error { return err }
	for call, err := range map[string]error{
		"Propose":                  errorOf(node.Propose(ctx, bad)),
		"ProposeBatch":             errorOf(node.ProposeBatch(ctx, [][]byte{[]byte("good"), bad})),
		"ProposeOnce":              errorOf(node.ProposeOnce(ctx, session.ID(), 1, bad)),
		"Submit":                   errorOf(node.Submit(ctx, engine.Proposal{Data: bad, Forward: true})),
		"Submit in a session":      errorOf(node.Submit(ctx, engine.Proposal{Data: bad, Session: session})),
		"Session.Do":               errorOf(session.Do(ctx, bad)),
		"SessionPool.Do":           errorOf(engine.NewSessionPool(node).Do(ctx, bad)),
		"SubmitAsync":              node.SubmitAsync(ctx, engine.Proposal{Data: bad}, ignore),
		"SubmitAsync in a session": node.SubmitAsync(ctx, engine.Proposal{Data: bad, Session: session}, ignore),
	} {
		refused := engine.ClassOf(err) == engine.ClassRefused && engine.FateOf(err) == engine.FateNotDone
		if !refused || !strings.Contains(err.Error(), "it is not good") {
			t.Errorf("%s returns %v, want the state machine's refusal", call, err)
		}
	}
	if _, err := session.Do(ctx, []byte("good")); err != nil || state.applied.Load() != 1 {
		t.Errorf("a good command returns %v, and %d were applied, want it alone", err, state.applied.Load())
	}
}
