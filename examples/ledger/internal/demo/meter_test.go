package demo

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		m := newMeter(&log, 10)
		m.start(time.Now().Add(time.Second))
		answerAfter := func(d time.Duration) {
			sent := time.Now()
			time.Sleep(d)
			m.record(sent)
		}
		answerAfter(time.Second) // in the warm-up
		for _, pause := range []time.Duration{3 * time.Second, time.Second} {
			from := time.Now()
			answerAfter(pause)
			answerAfter(time.Second)
			m.noteFault(killTheLeader, from, time.Now())
			want := span{transfers: 20, length: pause + time.Second, pause: pause}
			if lap, rate := m.lap(), m.endInterval(); lap != want || rate != want.rate() {
				t.Errorf("%+v at %v a second, want %+v", lap, rate, want)
			}
		}
		if total := m.printTotal(); total != (span{transfers: 40, length: 6 * time.Second, pause: 3 * time.Second}) {
			t.Errorf("total %+v", total)
		}
		// The library's reader must skip the comments, before and between the intervals.
		for _, want := range []string{"\n# values per request: 10\n", "\n# fault: at 4.000 s for 2.000 s: kill the leader\n"} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("no %q in the log:\n%s", want, &log)
			}
		}
		reader := hdrhistogram.NewHistogramLogReader(&log)
		for _, end := range []int64{4000, 6000} {
			if h, err := reader.NextIntervalHistogram(); err != nil || h.TotalCount() != 20 || h.EndTimeMs() != end {
				t.Errorf("the log lacks an interval of 20 transfers up to %d ms: %v", end, err)
			}
		}
	})
}

func TestFaultIsInBothLogsEvenIfItFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := newModelDemo(t)
		var logs [2]bytes.Buffer
		d.meter.log = hdrhistogram.NewHistogramLogWriter(&logs[0])
		d.paced.log = hdrhistogram.NewHistogramLogWriter(&logs[1])
		d.rest, d.end = time.Second, time.Now().Add(time.Minute)
		d.meter.answeredAt = d.end                                     // in place of clients
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // the model has no leader to find
		defer cancel()
		wantError(t, d.injectFaults(ctx), killTheLeader)
		if text := logs[0].String(); !strings.HasPrefix(text, "# fault: at 1.000 s for ") || logs[1].String() != text {
			t.Errorf("the logs have %q and %q, want the same fault", text, &logs[1])
		}
	})
}
