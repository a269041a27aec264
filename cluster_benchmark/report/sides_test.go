package report

import (
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestSidesOfOneFileKeepTheirNames(t *testing.T) {
	for _, version := range []string{"same", "other"} {
		before, after := sample("millrace", 256, 1000), sample("millrace", 256, 2000)
		before.Side, before.WorkloadVersion = "old/bench", "same"
		after.Side, after.WorkloadVersion = "new/bench", version
		after.Payload += len(version) - len("same")
		got := Divide(Source{"f", []result.Result{before, after, after, before}})
		if len(got) != 2 || got[0].Name != "f (old/bench)" || got[1].Name != "f (new/bench)" {
			t.Errorf("%s code: %d sources, the first is %q; want one for each folder", version, len(got), got[0].Name)
		}
	}
}
