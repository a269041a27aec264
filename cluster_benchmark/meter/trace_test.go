package meter

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

const ms = time.Millisecond

func TestOnlyTheMeasuredTimeCountsAndEachPauseOnce(t *testing.T) {
	trace := &Trace{
		Length: 3 * time.Second, Slept: true, Limited: true,
		Late:      []Span{{100 * ms, 900 * ms}, {990 * ms, 1010 * ms}, {1500 * ms, 1540 * ms}, {2500 * ms, 2900 * ms}},
		Throttled: []Span{{200 * ms, 250 * ms}, {1505 * ms, 1555 * ms}},
	}
	want := &result.Pauses{
		Count: 2, Total: 60e3, Longest: 50e3, Throttled: &result.Throttled{Periods: 1, Total: 50e3},
		List: []result.Pause{{At: 0.505, Length: 50e3}, {At: 0, Length: 10e3}},
	}
	if got := trace.During(&result.Result{Warmup: 1, Duration: 1}, 0); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestUnmeasuredIsAbsent(t *testing.T) {
	for name, c := range map[string]struct {
		trace *Trace
		want  *result.Pauses
	}{
		"no meter":      {nil, nil},
		"no statistics": {&Trace{Length: time.Hour}, nil},
		"ended early":   {&Trace{Length: ms, Slept: true}, nil},
		"began late":    {&Trace{Began: time.Time{}.Add(ms), Length: time.Hour, Slept: true}, nil},
		"no limit":      {&Trace{Length: time.Hour, Slept: true}, &result.Pauses{}},
		"only a limit":  {&Trace{Length: time.Hour, Limited: true}, &result.Pauses{OnlyThrottling: true, Throttled: &result.Throttled{}}},
	} {
		if got := c.trace.During(&result.Result{Duration: 1}, 0); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestNestedLimitsThrottleOnce(t *testing.T) {
	trace := &Trace{Length: time.Second, Limited: true, Throttled: []Span{
		{20 * ms, 100 * ms}, {25 * ms, 101 * ms}, // a child and its parent
		{130 * ms, 210 * ms}, {205 * ms, 300 * ms}, // two periods, of which the first was read late
	}}
	want := result.Throttled{Periods: 3, Total: 250e3}
	if got := trace.During(&result.Result{Duration: 1}, 0); *got.Throttled != want || got.Total != want.Total {
		t.Errorf("%+v of %+v, want %+v", got.Throttled, got, want)
	}
}
