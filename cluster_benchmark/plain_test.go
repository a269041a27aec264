package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// controlCodes clears a terminal in two ways and rings its bell. XML forbids the last character.
const controlCodes = "\x1b[2J\u009b2J\a\uffff"

func TestUsersTextStaysText(t *testing.T) {
	t.Parallel()
	const odd = "marked " + controlCodes + " @octocat #12 https://example.com :tada:\nBenchmarkForged 1 1 ns/op"
	results := sixRounds("millrace", 1000)
	for i := range results {
		r := &results[i]
		r.Row, r.Profile, r.Version, r.Machine.CPU, r.Key.Workload = odd, odd, odd, odd, odd
	}
	file, dir := resultFile(t, "a.jsonl", results...), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	log := "# unit: us\n# fault: at 0 s for 1 s: marked " + controlCodes + "\n# fault: " + controlCodes + "\n" + intervalsOfALog(t)
	if err := os.WriteFile(in("log"), []byte(log), 0o644); err != nil {
		t.Fatal(err)
	}
	outputs := map[string]string{}
	for _, args := range [][]string{
		{"compare", file, file, "--verdict-markdown", in("verdict.md"), "--verdict-json", in("verdict.json")},
		{"report", file, "--html", in("page.html"), "--svg", in("bars.svg"), "--histogram-svg", in("histograms.svg"),
			"--csv", in("table.csv"), "--benchfmt", in("bench.txt")},
		{"report", in("log"), "--html", in("log.html")},
	} {
		code, stdout, stderr := try(args...)
		if code != exitOK {
			t.Fatalf("%q: exit code %d, %s", args, code, stderr)
		}
		outputs["terminal"] += stdout + stderr
	}
	for name := range strings.FieldsSeq("verdict.md verdict.json page.html bars.svg histograms.svg table.csv bench.txt log.html") {
		text, err := os.ReadFile(in(name))
		if outputs[name] = string(text); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range outputs {
		if !strings.Contains(text, "marked") || strings.ContainsAny(text, "\x1b\u009b\a\uffff") {
			t.Errorf("%s lacks the text, or has its control codes", name)
		}
		if strings.HasSuffix(name, ".svg") {
			if err := xml.Unmarshal([]byte(text), new(struct{})); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	for _, active := range []string{"@octocat", "#12", "https://", ":tada:"} {
		if strings.Contains(outputs["verdict.md"], active) {
			t.Errorf("GitHub would act on %s in\n%s", active, outputs["verdict.md"])
		}
	}
	if strings.Contains(outputs["bench.txt"], "\nBenchmarkForged") {
		t.Errorf("a name became a benchmark:\n%s", outputs["bench.txt"])
	}
}

// intervalsOfALog returns two intervals with one latency each.
func intervalsOfALog(t *testing.T) string {
	h := load.NewHistogram()
	if err := h.RecordValue(100); err != nil {
		t.Fatal(err)
	}
	return "0,1,0," + result.Encode(h) + "\n1,1,0," + result.Encode(h) + "\n"
}

func TestProgressAndWarningsHaveNoControlCodes(t *testing.T) {
	t.Parallel()
	var line, warning strings.Builder
	measure.NewProgress(&line, func() int { return 80 }).Say("row\n" + controlCodes)
	_, _ = plainWriter{&warning}.Write([]byte(controlCodes)) // a builder takes all
	if got := strings.TrimPrefix(line.String(), "\r\x1b[K") + warning.String(); strings.ContainsAny(got, "\n\x1b\u009b\a") {
		t.Errorf("%q has control codes", got)
	}
}
