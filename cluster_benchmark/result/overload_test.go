package result

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// stalled returns a result with 100 writes offered in each half second, and a stall from 1 s to 2
// s. after has the answers from then on.
func stalled(after ...uint64) *Result {
	r := &Result{
		Key:      Key{Rate: 200, Capacity: 400, Deadline: setting.Seconds(1500 * time.Millisecond), Attempts: 3, Event: setting.EventStall},
		Overload: &Overload{}, Events: []Event{{Kind: setting.EventStall, At: 1, Took: 1000}},
	}
	for _, ops := range append([]uint64{100, 100, 0, 0}, after...) {
		r.Duration += 0.5
		r.Series = append(r.Series, Interval{End: r.Duration, Ops: ops, Offered: 100})
	}
	return r
}

func TestRecoveryAfterAStall(t *testing.T) {
	never := math.Inf(1)
	for _, c := range []struct {
		name    string
		after   []uint64
		change  func(*Result)
		seconds float64
	}{
		{"at once", []uint64{200, 100, 100, 100}, nil, 0.5},
		{"later, with a burst", []uint64{0, 10, 200, 200, 100}, nil, 1.5},
		{"a later hiccup", []uint64{100, 100, 20, 180, 100}, nil, 0.5},
		{"no answers", []uint64{0, 0, 0, 0}, nil, never},
		{"too few answers", []uint64{80, 80, 80, 80}, nil, never},
		{"a burst before the collapse", []uint64{200, 100, 0, 0, 0}, nil, never},
		{"too late to tell", []uint64{0, 0, 0, 100}, nil, never},
		{"above the capacity", []uint64{50, 50, 50}, func(r *Result) { r.Capacity = 100 }, 0.5},
		{"no deadline", []uint64{50, 100, 100}, func(r *Result) { r.Overload = nil }, 1},
		{"closed loop", []uint64{50, 100, 100}, func(r *Result) { r.Overload, r.Rate = nil, 0 }, 1},
		{"interrupted", []uint64{0}, func(r *Result) { r.Interrupted = true }, 0},
	} {
		r := stalled(c.after...)
		if c.change != nil {
			c.change(r)
		}
		r.SetStretches()
		if got := r.Value("recovery_us") / 1e6; got != c.seconds {
			t.Errorf("%s: recovery after %v s, want %v", c.name, got, c.seconds)
		}
	}
}

func TestOverloadInFiles(t *testing.T) {
	r := stalled(0, 0, 0, 0)
	r.Overload.Refused = 400
	var line, table bytes.Buffer
	var read Result
	if err := WriteLine(&line, r); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(line.Bytes(), &read); err != nil || read.Key != r.Key || !strings.Contains(line.String(), `"deadline_s":1.5,`) {
		t.Errorf("%v: read %+v from %s", err, read.Key, line.String())
	}
	if err := WriteCSV(&table, []Result{read, {}}); err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(&table).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"capacity_put_per_s": "400", "deadline_s": "1.5", "attempts": "3", "refused_per_s": "100", "recovery_us": "+Inf"} {
		if i := slices.Index(rows[0], name); i < 0 || rows[1][i] != want {
			t.Errorf("no %s of %s in %q", name, want, rows[:2])
		}
	}
}
