package live

import (
	"context"
	"testing"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// A call that isn't counted makes a useful yield look slow.
func TestLoopCountsLocalAndForwardedCalls(t *testing.T) {
	intake, err := pipeline.NewIntake(pipeline.IntakeConfig{})
	if err != nil {
		t.Fatal(err)
	}
	l := &loop{intake: intake, box: node.NewMailbox(func() {}, 0, nil)}
	if err := intake.SubmitAsync(context.Background(), &pipeline.Proposal{}, func(contract.Result, error) {}); err != nil {
		t.Fatal(err)
	}
	l.box.Forward(&replica.Forward{})
	l.box.Forward(&replica.Forward{})
	if got := l.Calls(); got != 3 {
		t.Errorf("the loop counts %d calls, want 3", got)
	}
}
