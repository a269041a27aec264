package report

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func TestHostsAreDescribedOnceAndAtTheTop(t *testing.T) {
	results := edited(judgeable("millrace", 1, 2000, 500), func(r *result.Result) {
		r.Hosts, r.Store, r.Dropped, r.Disturbance = true, setting.StoreWAL, []string{"delay 1ms"}, &result.Disturbance{Others: new(2.0)}
		r.NodeDetails = []result.Node{
			{Host: "large", Machine: result.Machine{Cores: 64, Filesystem: "ext4"}, Others: new(2.0), RoundTrip: 10, Sync: 900},
			{Host: "small", Machine: result.Machine{Cores: 2, Filesystem: "tmpfs"}, Others: new(1.0), RoundTrip: 100 * float64(r.Round), Sync: 2},
		}
		r.Places = []string{r.NodeDetails[0].Place(), r.NodeDetails[1].Place()}
	})
	result.FindDisturbed(results)
	if got, want := results[0].Disturbed, "host small: other programs used 1.0 of 2 cores"; got != want {
		t.Errorf("disturbed by %q, want %q", got, want)
	}
	var text strings.Builder
	Print(&text, results, false)
	wantTexts(t, text.String(), DroppedWarning+":\n    delay 1ms", InMemoryWarning+":\n    host small\n", "first host 350 µs")
	if n := strings.Count(text.String(), "round trip from the first host"); n != 2 {
		t.Errorf("%d lines for two hosts:\n%s", n, &text)
	}
	top, _, _ := strings.Cut(written(t, Source{Results: results}), `id="summary"`)
	wantTexts(t, top, "350 µs", "100 µs to 600 µs", "900 µs", "delay 1ms", "host small.")
}

func TestWithheldP99AppearsNowhere(t *testing.T) {
	for ops, shown := range map[uint64]bool{99: false, 100: true} {
		results := edited(judgeable("millrace", 1, 50, 777), func(r *result.Result) {
			r.Hosts, r.Ops, r.Floor, r.Rate, r.Deadline = true, ops, 100, 50, 1e9
			r.Generator = &result.Generator{Offered: ops, Late99: 555}
			r.Events = []result.Event{{Kind: setting.EventSnapshot, Before: &result.Stretch{PutPerS: 50, P99: 666}}}
		})
		for _, text := range []string{printedText(results), written(t, Source{Results: results})} {
			for _, derived := range []string{"777 µs", "7.77x", "555 µs", "666 µs", "Much of p99"} {
				if strings.Contains(text, derived) != shown {
					t.Errorf("with %d writes, want %q shown: %v", ops, derived, shown)
				}
			}
		}
	}
}

func TestLogsInMemoryDontPassForDurable(t *testing.T) {
	for filesystem, want := range map[string]bool{"tmpfs": true, "ext4": false} {
		r := plantedRun(t, "few clients")
		r.Machine.Filesystem, r.SyncTime = filesystem, 0
		if got := sayingsOf(noteWarnings, r); strings.Contains(got, "use --out") != want {
			t.Errorf("%s: %q, want a warning: %t", filesystem, got, want)
		}
	}
}
