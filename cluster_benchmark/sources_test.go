package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// writeHistograms creates histogram files in the current directory. All their latencies are 2.
func writeHistograms(t *testing.T) {
	t.Helper()
	h := hdrhistogram.New(1, 100, 3)
	_ = h.RecordValue(2)
	const table = "Value Percentile TotalCount\n2.000 1.000 10\n"
	for name, text := range map[string]string{
		"a.hgrm": table, "b=.txt": table, "us.hgrm": table + "# unit: us\n", "empty.hgrm": "\n",
		"tags.hlog": fmt.Sprintf("# unit: ms\nTag=read,0,1,2,%s\nTag=write,0,1,2,%[1]s\n", result.Encode(h)),
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestHistogramFlags(t *testing.T) {
	if _, _, err := reported(t, "old.jsonl"); err != nil {
		t.Fatal(err)
	}
	writeHistograms(t)
	for line, want := range map[string]string{
		"old.jsonl us.hgrm":                          "old.jsonl; us.hgrm 2µs; ",
		"a.hgrm us.hgrm --unit ms":                   "a.hgrm 2ms; us.hgrm 2µs; ",
		"a.hgrm b=.txt --unit ms --unit ./b=.txt=µs": "a.hgrm 2ms; b=.txt 2µs; ",
		"tags.hlog":                       "tags.hlog (read) 2ms; tags.hlog (write) 2ms; ",
		"tags.hlog us.hgrm --tag write":   "tags.hlog (write) 2ms; us.hgrm 2µs; ",
		"a.hgrm":                          "a.hgrm does not state its unit, want --unit with ns, us, ms or s",
		"a.hgrm --unit m":                 "--unit m: want ns, us, ms or s",
		"a.hgrm --unit ms --unit us":      "--unit us: want ",
		"us.hgrm --unit us.hgrm=ms":       "--unit: us.hgrm is in microseconds, not in milliseconds",
		"us.hgrm --unit a.hgrm=ms":        "--unit a.hgrm=...: want one of the histogram files",
		"old.jsonl --unit ms":             "--unit: none of the files is a histogram",
		"tags.hlog --tag scan":            "--tag scan: not in tags.hlog, want one of its tags: read, write",
		"tags.hlog --tag read --tag scan": "--tag scan: none of the files has this tag",
		"empty.hgrm":                      "empty.hgrm: no histogram in it",
	} {
		got, err := sourcesOf(line)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

func TestFilesOfOtherToolsAreRefusedWithTheFormats(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"text.txt":   "\nConcurrency Level: 10\nComplete requests: 100\n",
		"calls.csv":  "timeStamp,elapsed,label\n1700000000000,12,read\n",
		"calls.xml":  "<?xml version=\"1.0\"?>\n<testResults/>\n",
		"go.txt":     "BenchmarkPut-2   1000   1200 ns/op\n",
		"numbers":    "12\n13\n",
		"python.txt": "{'p99': 12}\n",
		"cut.json":   `{"metrics": {"p99": 12`,
		"long.json":  "[0" + strings.Repeat(",0", 1_000_001) + "]",
		"named.json": `{"schema": "v2", "p99": 12}`,
		"calls.bin":  "\x7f\xff\x81\x03\x01\x00\x06Result",
		"latin1.txt": "p99: 12 \xb5s\n",
		"other.hlog": "p99: 12\n",
		"empty":      "",
	} {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		_, err := readSources([]string{name}, histogramFlags{})
		if err == nil || !strings.HasSuffix(err.Error(), result.WantsFormat) || strings.Contains(err.Error(), "one JSON object") {
			t.Errorf("%s: %v, want the formats", name, err)
		}
	}
}

// sourcesOf returns the name of each source of a command line and, for a histogram, its maximum.
func sourcesOf(line string) (text string, err error) {
	var flags histogramFlags
	c := &cobra.Command{}
	addHistogramFlags(c, &flags)
	if err := c.ParseFlags(strings.Fields(line)); err != nil {
		return "", flagError(c, err)
	}
	sources, err := readSources(c.Flags().Args(), flags)
	for _, s := range sources {
		if text += s.Name; s.Imported() {
			text += fmt.Sprintf(" %v", time.Duration(s.Results[0].Latency.Max*1e3).Truncate(2*time.Microsecond))
		}
		text += "; "
	}
	return text, err
}

func TestTooMuchToCompare(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		field, want string
		limit       int
	}{
		{`"commit":"%d"`, "more than 1,000 builds", buildsMax},
		{`"clients":%d`, "more than 10,000 combinations", groupsMax},
		{`"round":%d`, "more than 2,000 rounds", roundsMax},
	} {
		var lines []byte
		for i := range c.limit + 1 {
			lines = fmt.Appendf(lines, `{"schema":1,"target":"millrace",`+c.field+"}\n", i)
		}
		name := filepath.Join(t.TempDir(), "many.jsonl")
		if err := os.WriteFile(name, lines, 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := readSources([]string{name}, histogramFlags{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}
