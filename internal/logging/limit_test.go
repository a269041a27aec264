package logging

import (
	"fmt"
	"io"
	"log/slog"
	"testing"
)

func TestLimiterBoundsItsKeys(t *testing.T) {
	l, log := Limiter{PauseMin: Quiet, PauseMax: Quiet, KeysMax: 10}, slog.New(slog.NewTextHandler(io.Discard, nil))
	for i := range 10 * l.KeysMax {
		if !l.Log(log, slog.LevelWarn, "stranger", fmt.Sprint(i), "", nil) {
			t.Fatalf("the first report of key %d was skipped", i)
		}
	}
	if len(l.seen) > l.KeysMax {
		t.Errorf("%d keys remembered, limit %d", len(l.seen), l.KeysMax)
	}
}
