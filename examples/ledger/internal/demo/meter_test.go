package demo

import (
	"bytes"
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
			answerAfter(pause)
			answerAfter(time.Second)
			want := span{transfers: 20, length: pause + time.Second, pause: pause}
			if lap, rate := m.lap(), m.endInterval(); lap != want || rate != want.rate() {
				t.Errorf("%+v at %v a second, want %+v", lap, rate, want)
			}
		}
		if total := m.printTotal(); total != (span{transfers: 40, length: 6 * time.Second, pause: 3 * time.Second}) {
			t.Errorf("total %+v", total)
		}
		reader := hdrhistogram.NewHistogramLogReader(&log)
		for _, end := range []int64{4000, 6000} {
			if h, err := reader.NextIntervalHistogram(); err != nil || h.TotalCount() != 20 || h.EndTimeMs() != end {
				t.Errorf("the log lacks an interval of 20 transfers up to %d ms: %v", end, err)
			}
		}
	})
}
