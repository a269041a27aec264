package result

import (
	"fmt"
	"strings"
	"testing"
)

const ghzText = `{"options":{},"count":10,"rps":50,"statusCodeDistribution":{"OK":8,"Canceled":2},"details":[
{"latency":1000,"error":""},{"latency":3000,"error":""},{"latency":8000,"error":"gone"}]}`

func TestGhzIsRead(t *testing.T) {
	all, err := histogramsIn(t, ghzText+"\n"+strings.Replace(ghzText, "{}", `{"count-errors":true}`, 1))
	if err != nil || len(all) != 2 {
		t.Fatal(all, err)
	}
	for i, mean := range []float64{2, 4} {
		r, err := all[i].Result(0)
		if err != nil || r.Latency.Mean != mean || r.Ops != 8 || r.Errors != 2 || r.ImportedPerS != 50 ||
			r.Listed() || !strings.Contains(r.Configuration, "first 3 of 10") {
			t.Errorf("report %d: %v, %+v", i, err, r)
		}
	}
}

func TestFileWithoutLatenciesIsNamed(t *testing.T) {
	for _, c := range [][2]string{
		{ghzText[:120], "cut short"},
		{strings.Replace(ghzText, "3000", "-1", 1), "damaged"},
		{strings.Replace(ghzText, "3000", "null", 1), "call 2 of ghz has no"},
		{strings.Replace(ghzText, "details", "other", 1), "a summary of ghz"},
		{strings.ReplaceAll(ghzText, `""`, `"refused"`), `failed, the first with "refused"`},
		{`{"metrics":{"grpc_req_duration":{"p(95)":3}}}`, "a summary of k6 without a histogram"},
		{"http_req_duration...: avg=1ms p(90)=2ms", "a summary of k6 without a histogram"},
		{"Summary:\n  Count:\t5\n", "ghz --format json"},
		{`{"summary":{"successRate":1},"statusCodeDistribution":{"200":1}}`, "a summary without a histogram"},
	} {
		if _, err := histogramsIn(t, c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: %v", c, err)
		}
	}
}

// Before 0.39, ghz lists the latencies of the successful calls beside the errors of all calls.
// Before 0.21, failed calls also have no status.
func TestOlderGhzKeepsItsFailuresAndLatencies(t *testing.T) {
	const report = `{"count":5,"errorDistribution":{"gone":2},"statusCodeDistribution":{%s},"details":[
{"latency":1000,"error":""},{"latency":8000,"error":"gone"},{"latency":3000,"error":""}]}`
	for _, statuses := range []string{`"OK":3`, `"OK":3,"Internal":2`} {
		all, err := histogramsIn(t, fmt.Sprintf(report, statuses))
		if err != nil {
			t.Fatal(err)
		}
		r, err := all[0].Result(0)
		if err != nil || r.Ops != 3 || r.Errors != 2 || r.Latency.Mean != 4 || r.Configuration != "calls of ghz" {
			t.Errorf("%s: %v; %d answers with a mean of %g µs and %d errors, from %s", statuses, err, r.Ops, r.Latency.Mean, r.Errors, r.Configuration)
		}
	}
	const allFailed = `{"count":2,"errorDistribution":{"gone":2},"statusCodeDistribution":{},"details":null}`
	if _, err := histogramsIn(t, allFailed); err == nil || !strings.Contains(err.Error(), `failed, some with "gone"`) {
		t.Errorf("a run without answers: %v", err)
	}
}
