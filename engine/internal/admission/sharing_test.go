package admission

import (
	"testing"
	"time"
)

func TestQueueOfBulkWritesOnACrowdedHost(t *testing.T) {
	t.Parallel()
	const ms, backlog = time.Millisecond, 1 << 20
	for name, c := range map[string]struct {
		others                    int
		unmarked                  bool
		commit, trip, flush, want time.Duration
	}{
		"longer round trip":   {others: backlog, commit: ms, trip: 300 * ms, want: 450 * ms},
		"slow syncs":          {others: backlog, commit: 30 * ms, flush: 120 * ms, want: 360 * ms},
		"ceiling":             {others: backlog, commit: 30 * ms, trip: time.Second, flush: time.Second, want: probedMax},
		"fast but busy disk":  {others: backlog, commit: ms, flush: 120 * ms, want: QueueTime},
		"busy link":           {others: backlog, commit: 30 * ms, flush: 30 * ms, want: QueueTime},
		"beside small writes": {others: 200, commit: 30 * ms, flush: 120 * ms, want: QueueTime},
		"not marked as bulk":  {others: backlog, unmarked: true, commit: 30 * ms, flush: 120 * ms, want: QueueTime},
	} {
		var w Window
		w.NoteTrip(0)
		w.NoteFlush(c.commit)
		commitIn(&w, c.commit)
		for range 100 {
			w.NoteOthers(c.others, !c.unmarked)
			w.NoteTrip(c.trip)
			w.NoteFlush(c.flush)
			w.Update(w.now.Add(100*ms), w.last, w.last, false)
		}
		w.NoteOthers(0, !c.unmarked)
		if got := (w.Target() - w.Latency()).Round(ms); got != c.want || w.Latency() != c.commit {
			t.Errorf("%s: a queue of %v on a path of %v, want %v on %v", name, got, w.Latency(), c.want, c.commit)
		}
		if w.Update(w.now.Add(probePeriodMin), w.last, w.last, false); w.Target()-w.Latency() != QueueTime {
			t.Errorf("%s: a target of %v after the others have finished, want the usual one", name, w.Target())
		}
	}
}
