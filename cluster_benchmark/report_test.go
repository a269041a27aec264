package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// reported runs the report command in a directory with one result, old.jsonl.
func reported(t *testing.T, args ...string) (dir, stdout string, err error) {
	t.Helper()
	dir = t.TempDir()
	t.Chdir(dir)
	f, err := os.Create("old.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	err = result.WriteLine(f, &result.Result{Schema: result.Schema, Profile: "quick", Round: 1, Key: result.Key{Target: "millrace", Nodes: 3}, Safety: &result.Safety{OK: true}})
	if closeErr := f.Close(); err != nil || closeErr != nil {
		t.Fatal(err, closeErr)
	}
	if err := os.WriteFile("mine.html", []byte("<p>mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	c := rootCommand(&out, &out)
	c.SetArgs(append([]string{"report"}, args...))
	err = c.Execute()
	return dir, out.String(), err
}

func TestReportCommand(t *testing.T) {
	for _, c := range []struct {
		args []string
		file string
	}{{[]string{"old.jsonl"}, "old.html"}, {[]string{"old.jsonl", "old.jsonl", "--html", "x.html"}, "x.html"}} {
		dir, stdout, err := reported(t, c.args...)
		if err != nil || stdout != "Report: "+c.file+"\n" {
			t.Fatalf("%v: %q, %v", c.args, stdout, err)
		}
		data, err := os.ReadFile(filepath.Join(dir, c.file))
		if err != nil || !strings.HasPrefix(string(data), report.Mark) || !strings.HasSuffix(string(data), "</html>\n") {
			t.Errorf("%v: %d bytes, %v", c.args, len(data), err)
		}
		var out bytes.Buffer
		if err := writeReport(&output{stdout: &out}, c.args[:1], c.file); err != nil {
			t.Errorf("a report is not replaced: %v", err)
		}
	}
}

func TestReportWritesAPicture(t *testing.T) {
	_, stdout, err := reported(t, "old.jsonl", "--svg", "old.svg")
	picture, _ := os.ReadFile("old.svg")
	if err != nil || stdout != "Picture: old.svg\n" || !strings.HasPrefix(string(picture), report.PictureMark) {
		t.Errorf("%q, %v, and the file begins with %.30q", stdout, err, picture)
	}
	if _, _, err := reported(t, "old.jsonl", "--svg", "mine.html"); err == nil || !strings.Contains(err.Error(), "--svg mine.html: the file exists") {
		t.Errorf("over another file: %v", err)
	}
}

func TestReportRefuses(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{nil, "report: want files of results"},
		{[]string{"no.jsonl"}, "no.jsonl: no such file or directory, want a file of results"},
		{[]string{"mine.html"}, "mine.html:1: not a result"},
		{[]string{"old.jsonl", "--html", "mine.html"}, "--html mine.html: the file exists and is not a report, want another name"},
		{[]string{"old.jsonl", "--html", "no/x.html"}, "--html no/x.html: no such file or directory, want a file that can be written"},
	} {
		_, _, err := reported(t, c.args...)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %q", c.args, err, c.want)
		}
		if data, err := os.ReadFile("mine.html"); err != nil || string(data) != "<p>mine" {
			t.Errorf("%v: a file that is no report holds %q, %v", c.args, data, err)
		}
	}
}

// pageOf runs the report command and returns the page.
func pageOf(t *testing.T, name string, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	c := rootCommand(&out, &out)
	c.SetArgs(append([]string{"report", "--html", name}, args...))
	if err := c.Execute(); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// TestReportHasNoLocalPaths: files keep the directories that tell them apart, and profiles are
// linked from the page.
func TestReportHasNoLocalPaths(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "someone")
	var files []string
	for _, side := range []string{"old", "new"} {
		var line bytes.Buffer
		r := result.Result{Schema: result.Schema, Key: result.Key{Target: "millrace", Clients: 1}, ProfileFiles: []string{"a #1.pprof", "gone.pprof"}}
		files = append(files, filepath.Join(dir, side, "r.jsonl"))
		err := errors.Join(os.MkdirAll(filepath.Join(dir, side), 0o755), result.WriteLine(&line, &r),
			os.WriteFile(files[len(files)-1], line.Bytes(), 0o644), os.WriteFile(filepath.Join(dir, side, "a #1.pprof"), nil, 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	page := pageOf(t, filepath.Join(dir, "new", "page.html"), files...)
	for _, want := range []string{"<bdi>old/r.jsonl</bdi>", `<a href="../old/a%20%231.pprof">a #1.pprof</a>`, `<a href="a%20%231.pprof">`} {
		if !strings.Contains(page, want) {
			t.Errorf("no %s in the page", want)
		}
	}
	if strings.Contains(page, "someone") || strings.Contains(page, "gone.pprof") {
		t.Error("the page has a local path, or a link to nothing")
	}
	if got := shortNames([]report.Source{{Name: files[0] + " (go.etcd.io/raft v3)"}}); got[0] != "r.jsonl (go.etcd.io/raft v3)" {
		t.Errorf("a part of a file is named %q", got[0])
	}
}

// TestReportOnHistograms: the page claims no more of them than their latencies.
func TestReportOnHistograms(t *testing.T) {
	if _, _, err := reported(t, "old.jsonl"); err != nil {
		t.Fatal(err)
	}
	writeHistograms(t)
	page := pageOf(t, "x.html", "a.hgrm", "us.hgrm", "--unit", "ms")
	for _, want := range []string{
		"too few samples to compare the p99; the longest latency is 2.00 ms for a.hgrm and 2.00 µs for us.hgrm.",
		`id="chart-percentiles"`, "Compared with A, a.hgrm", "in milliseconds (by --unit)",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %s in the page", want)
		}
	}
	for _, claim := range []string{"Safety checks", "single round", ">put/s<", "payload 0", "unknown machine", "0001-01-01"} {
		if strings.Contains(page, claim) {
			t.Errorf("%s is in the page", claim)
		}
	}
	if page := pageOf(t, "x.html", "old.jsonl", "us.hgrm"); !strings.Contains(page, "<small>10 values</small>") {
		t.Error("a histogram beside results has a throughput")
	}
	if err := reportOn(&output{files: map[string]*string{"csv": new("x.csv")}}, []string{"us.hgrm"}, histogramFlags{}, ""); err == nil {
		t.Error("a histogram is written as CSV")
	}
}

func TestReportDrawsHistograms(t *testing.T) {
	files := t.TempDir()
	t.Chdir(files)
	writeHistograms(t)
	log := filepath.Join(files, "tags.hlog")
	_, stdout, err := reported(t, "old.jsonl", log, "--histogram-svg", "h.svg")
	picture, _ := os.ReadFile("h.svg")
	if err != nil || stdout != "Picture: h.svg\n" || !strings.Contains(string(picture), ">tags.hlog (write)<") {
		t.Errorf("%q, %v, and the picture is\n%s", stdout, err, picture)
	}
	for want, args := range map[string][]string{
		"or --histogram-svg":     {log, "--svg", "h.svg"},
		"the file exists":        {log, "--histogram-svg", "mine.html"},
		"--svg writes this file": {"old.jsonl", "--svg", "h.svg", "--histogram-svg", "./h.svg"},
	} {
		if _, _, err := reported(t, args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
}

func TestReportWarnsOfAnIgnoredComment(t *testing.T) {
	files := t.TempDir()
	t.Chdir(files)
	writeHistograms(t)
	log := filepath.Join(files, "tags.hlog")
	text, _ := os.ReadFile(log)
	if err := os.WriteFile(log, append(text, "# fault: at 9999 s for 1 s: late\n"...), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, said, err := reported(t, log); err != nil || !strings.Contains(said, `the fault "late" is at 9999 s`) {
		t.Errorf("%q, %v, want a warning", said, err)
	}
}
