package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/node"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
)

// Scripts written for the suite of any commit in .ci/released must keep working. testdata/released
// lists the interface that they may use. Releases add lines to it, and never change or remove any.

func released(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/released/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// releasedLines calls f with the words of each line that is not a comment.
func releasedLines(t *testing.T, name string, f func(words []string)) {
	t.Helper()
	for line := range strings.Lines(string(released(t, name))) {
		if !strings.HasPrefix(line, "#") {
			f(strings.Fields(line))
		}
	}
}

// TestReleasedCommands: the lines are accepted as they stand, with the bounds of their values.
func TestReleasedCommands(t *testing.T) {
	t.Parallel()
	releasedLines(t, "commands.txt", func(words []string) {
		command, rest, err := rootCommand(io.Discard, io.Discard).Find(words)
		if err == nil {
			err = command.ParseFlags(rest)
		}
		if err == nil {
			err = command.ValidateArgs(command.Flags().Args())
		}
		if err != nil || command.Name() != words[0] {
			t.Errorf("%s: taken by %q, %v", strings.Join(words, " "), command.Name(), err)
		}
	})
	if codes := []int{exitOK, exitFailed, exitUsage, exitInterrupted}; !reflect.DeepEqual(codes, []int{0, 1, 2, 130}) {
		t.Errorf("exit codes are %v", codes)
	}
}

func TestReleasedProfiles(t *testing.T) {
	defaults := map[string]string{}
	releasedLines(t, "profiles.txt", func(words []string) {
		plan, name := setting.Defaults(), words[0]
		if name != "defaults" {
			var err error
			if plan, err = loadProfile(name); err != nil {
				t.Error(err)
				return
			}
		}
		want := map[string]string{}
		maps.Copy(want, defaults)
		for _, word := range words[1:] {
			key, value, _ := strings.Cut(word, "=")
			want[key] = value
		}
		if name == "defaults" {
			defaults = want
		}
		for _, rule := range setting.Rules() {
			if text, ok := want[rule.Key()]; ok && rule.Text(&plan) != text {
				t.Errorf("%s: %s is %s, was released with %s", name, rule.Key(), rule.Text(&plan), text)
			}
			delete(want, rule.Key())
		}
		for key := range want {
			t.Errorf("%s: there is no setting %s any more", name, key)
		}
	})
}

func TestReleasedNodeFile(t *testing.T) {
	t.Parallel()
	c, err := node.ParseConfig("node.yaml", released(t, "node.yaml"), false)
	want := node.Config{
		Cluster: "bench", Node: 2, Peers: "127.0.0.1:7002", Clients: "127.0.0.1:7102", Store: "wal", Dir: "/var/tmp/millrace-2",
		WALBackend: "tidwall", Members: map[codec.NodeID]string{1: "127.0.0.1:7001", 2: "127.0.0.1:7002"}, Insecure: true, Stages: "off",
	}
	if err != nil || !reflect.DeepEqual(c, want) {
		t.Errorf("read as %+v, %v\nwant %+v", c, err, want)
	}
}

// TestReleasedResults: every released field is still read, and written back with the same name and
// value.
func TestReleasedResults(t *testing.T) {
	lines := append(bytes.Split(bytes.TrimSpace(released(t, "results.jsonl")), []byte("\n")), released(t, "result.json"))
	for i, old := range lines {
		var r result.Result
		if err := json.Unmarshal(old, &r); err != nil {
			t.Fatal(err)
		}
		line, err := json.Marshal(&r)
		if err != nil {
			t.Fatal(err)
		}
		var was, is any
		if err := errors.Join(json.Unmarshal(old, &was), json.Unmarshal(line, &is)); err != nil {
			t.Fatal(err)
		}
		compareFields(t, fmt.Sprintf("result %d", i+1), was, is)
	}
}

// TestReleasedFormats: results of a released suite give the same files for other tools, byte for
// byte.
func TestReleasedFormats(t *testing.T) {
	dir := t.TempDir()
	table, benchmarks := filepath.Join(dir, "results.csv"), filepath.Join(dir, "results.txt")
	var words bytes.Buffer
	if code := execute([]string{"report", "testdata/released/results.jsonl", "--csv", table, "--benchfmt", benchmarks}, &words, &words); code != exitOK {
		t.Fatalf("exit code %d: %s", code, words.String())
	}
	for _, name := range []string{table, benchmarks} {
		got, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if want := released(t, filepath.Base(name)); !bytes.Equal(got, want) {
			t.Errorf("%s is\n%s\nwant\n%s", filepath.Base(name), got, want)
		}
	}
}

// compareFields checks that all old fields are unchanged; new fields are allowed.
func compareFields(t *testing.T, at string, was, is any) {
	t.Helper()
	switch was := was.(type) {
	case map[string]any:
		is, _ := is.(map[string]any)
		for key, value := range was {
			compareFields(t, at+"."+key, value, is[key])
		}
	case []any:
		is, _ := is.([]any)
		for i, value := range was {
			if i == len(is) {
				t.Errorf("%s: has %d values, had %d", at, len(is), len(was))
				return
			}
			compareFields(t, fmt.Sprintf("%s[%d]", at, i), value, is[i])
		}
	default:
		if !reflect.DeepEqual(was, is) {
			t.Errorf("%s: is %v, was released as %v", at, is, was)
		}
	}
}
