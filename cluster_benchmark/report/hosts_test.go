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
