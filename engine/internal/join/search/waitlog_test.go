package search

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/logging"
)

func TestReasonsThatTakeTurnsDoNotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines strings.Builder
		w := newWaitLog(slog.New(slog.NewTextHandler(&lines, nil)), time.Now())
		reasons := []string{"first", "second"}
		for time.Since(w.began) < time.Minute {
			for _, reason := range reasons {
				w.note(reason, true)
				time.Sleep(250 * time.Millisecond)
			}
		}
		for _, reason := range reasons {
			if n := strings.Count(lines.String(), "awaits="+reason); n != 4 {
				t.Errorf("%q is logged %d times in a minute, want 4: at 0, 5, 15 and 35 s", reason, n)
			}
		}
	})
}

func TestReasonThatReturnsIsLoggedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines strings.Builder
		w := newWaitLog(slog.New(slog.NewTextHandler(&lines, nil)), time.Now())
		for range 10 {
			time.Sleep(w.limit.PauseMax)
			w.note("lasting", true)
		}
		w.note("passing", false)
		lines.Reset()
		time.Sleep(logging.Quiet)
		if w.note("lasting", true); !strings.Contains(lines.String(), "awaits=lasting") {
			t.Error("the last line still names the reason that has passed")
		}
	})
}
