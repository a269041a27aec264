package report

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func briefText(results []result.Result) string {
	out := &terminal{columns: 100}
	PrintBrief(out, results)
	return out.String()
}

func TestBriefOutputHasOneTable(t *testing.T) {
	var results []result.Result
	for i, name := range strings.Fields("first b c d e f g last") {
		for _, target := range []string{"millrace", "ceiling-disk"} {
			r := sample(target, 1<<i, 1000)
			r.Row, r.Busy, r.Counted = name, &result.Busy{Log: 0.9}, r.Duration
			if i > 0 {
				r.Disturbed = "busy"
			}
			results = append(results, r)
		}
	}
	results[0].Absent = []string{"ceiling-net, 1 client, round 1: not supported"}
	text := briefText(results)
	inOrder(t, text, "Summary: ", "writes/s", "vs disk", "\n─", "\nlast ", "(explained in the report)", "GOGC is 400", "\nSafety: ")
	if got, want := fields(t, text, "first"), "first 1,000 200 µs 1.23 ms 54.3 ms 1.50 s 0.10 0.46"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if strings.Count(text, "\n") > 24 || strings.Contains(text, "ceiling") {
		t.Errorf("want 24 lines at most, and the ceilings only as columns:\n%s", text)
	}
}

func TestBriefOutputHidesNoProblem(t *testing.T) {
	rows := namedRows("a", "b", "c")
	rows[0].Safety = &result.Safety{Reasons: []string{"a write is lost"}}
	rows[0].Absent = []string{"millrace, 1 client, round 1: not supported"}
	rows[1].Errors, rows[2].Errors = 3, 4
	rows[2].Store, rows[2].Machine.Filesystem = "wal", "tmpfs"
	text := strings.Join(strings.Fields(briefText(rows)), " ")
	wantTexts(t, text, "Some results are unusable", "SAFETY CHECK FAILED", "a write is lost", "3 writes failed",
		"(1 more in the report)", "no write was durable", "Not measured: millrace")
	if strings.Contains(text, "Safety:") {
		t.Errorf("claims safety in %s", text)
	}
}
