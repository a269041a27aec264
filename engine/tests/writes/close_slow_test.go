package writes

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// sluggish is a state machine that needs some time for each entry.
type sluggish struct{ each time.Duration }

func (s sluggish) Apply(entries []engine.Entry, _ []engine.Result) error {
	time.Sleep(time.Duration(len(entries)) * s.each)
	return nil
}

// TestCloseLeavesToTheNextStartWhatIsNotApplied: Close must not take much longer than CloseTimeout,
// or the process manager kills the node.
func TestCloseLeavesToTheNextStartWhatIsNotApplied(t *testing.T) {
	eachCompression(t, testCloseLeavesToTheNextStartWhatIsNotApplied)
}

func testCloseLeavesToTheNextStartWhatIsNotApplied(t *testing.T, m mode) {
	const timeout = 2 * time.Second
	r := testbed.OpenAlone(t, sluggish{5 * time.Millisecond}, func(cfg *engine.Config) {
		m.adjust(cfg)
		cfg.CloseTimeout, cfg.FrameBytesMax = timeout, 256
	})
	answers := make(chan error, 10_000)
	for range cap(answers) {
		if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(_ engine.Result, err error) { answers <- err }); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Second) // virtual: some are applied by then
	began := time.Now()
	if err := r.Close(); err != nil {
		t.Errorf("Close returns %v, want nil", err)
	}
	if took := time.Since(began); took > timeout+500*time.Millisecond {
		t.Errorf("Close took %v with a timeout of %v", took, timeout)
	}
	applied := 0
	for range cap(answers) {
		err := <-answers
		var unknown *engine.UnknownError
		switch {
		case err == nil:
			applied++
		case !errors.As(err, &unknown) || !errors.Is(err, engine.ErrStopped):
			t.Fatalf("a caller whose entry is in the log was told %v, want an UnknownError with %v", err, engine.ErrStopped)
		}
	}
	if applied == 0 || applied == cap(answers) {
		t.Errorf("%d entries were applied of %d, want some", applied, cap(answers))
	}
}
