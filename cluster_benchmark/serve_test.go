package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// ask passes a request to the process that measures.
func ask(request string) (code int, stdout, stderr string) {
	var out, words bytes.Buffer
	code, _ = serve([]string{measureName}, strings.NewReader(request), &out, &words)
	return code, out.String(), words.String()
}

// TestMeasureCommand: this binary answers requests for its own targets, as a program around another
// library does.
func TestMeasureCommand(t *testing.T) {
	t.Parallel()
	for target, backend := range map[string]string{"millrace": "tidwall", "ceiling-disk": ""} {
		code, stdout, stderr := measured(func() (int, string, string) {
			return ask(fmt.Sprintf(`{"schema": 2, "profile": "durable", "round": 3, "scenario": {"target": %q, "nodes": 3, "clients": 4,
				"inflight": 1, "batch": 1, "payload_bytes": 16, "store": "wal", "wal_backend": "tidwall", "net": "inproc"}, "warmup_s": 0, "duration_s": 0.2, "dir": %q, "gogc": 400}`,
				target, t.TempDir()))
		})
		var r result.Result
		if err := json.Unmarshal([]byte(stdout), &r); err != nil || code != exitOK {
			t.Fatalf("%s: exit code %d, %v, %q\n%s", target, code, err, stdout, stderr)
		}
		if r.Target != target || r.Profile != "durable" || r.Round != 3 || r.WALBackend != backend || r.WALSyncs == 0 && counted(&r) || r.Ops == 0 || !r.OK() ||
			r.Version != result.ThisBuild().Version || r.Histogram == "" || len(r.Series) != 2 {
			t.Errorf("%s: %s", target, stdout)
		}
		if !strings.Contains(stderr, "> "+target+"  4 clients  round 3  checking\n") {
			t.Errorf("%s: no progress in %q", target, stderr)
		}
	}
	if code, stdout, stderr := ask(`{"schema": 3}`); code != exitUsage || stdout != "" || !strings.HasSuffix(stderr, "request: schema 3, want 2\n") {
		t.Errorf("bad request: exit code %d, %q, %q", code, stdout, stderr)
	}
}
