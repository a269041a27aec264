package result

import (
	"regexp"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// summaries recognizes the output of load generators that has too few percentiles for a curve.
var summaries = []struct {
	kind    string
	pattern *regexp.Regexp
}{
	{"a summary of k6", regexp.MustCompile(`"root_group"\s*:|"p\(9\d\)"\s*:|\bp\(9\d\)=`)},
	{"a summary of ghz", regexp.MustCompile(`Summary:\s+(Name:.*\s+)?Count:`)},
	{"a summary", regexp.MustCompile(`(?i)Requests/sec:|Requests per second:|Latency distribution|"successRate"|Latencies\s+\[|"99th"`)},
}

// refuseSummary returns the error for a text in which no histogram was found.
func refuseSummary(file string, text []byte) error {
	text = text[:min(len(text), 64<<10)] // a summary is short, and the patterns are slow
	for _, s := range summaries {
		if s.pattern.Match(text) {
			return &setting.FileError{File: file, Problem: s.kind + " without a histogram that can be compared, want " + WantsFormat}
		}
	}
	return ErrNoHistogram
}
