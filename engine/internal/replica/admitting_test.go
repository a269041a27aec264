package replica

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/admission"
)

func TestLeadersWritesMayWaitForTheSyncUnderWay(t *testing.T) {
	for _, sync := range []time.Duration{time.Millisecond, 30 * time.Millisecond, 150 * time.Millisecond} {
		_, leader, _ := led(t, 3)
		window := &leader.admitting.window
		*window = admission.Window{}
		window.NoteTrip(70 * time.Millisecond)
		want := leader.WritesLateAfter() + min(sync, poolSyncMax)
		window.NoteFlush(sync)
		if got := leader.WritesLateAfter(); got != want {
			t.Errorf("with syncs of %v, writes are late after %v, want %v", sync, got, want)
		}

		// Otherwise a backlog would justify a longer one.
		window.NoteOthers(64<<20, true)
		window.NoteFlush(10 * sync)
		if got := leader.WritesLateAfter(); got != want {
			t.Errorf("after a sync behind a backlog, writes are late after %v, want %v", got, want)
		}
	}
}
