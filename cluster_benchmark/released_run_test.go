package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/internal/trust"
)

// smaller replaces the values of released lines that are there to pin a bound, which
// [TestReleasedCommands] checks, or that take many seconds.
var smaller = map[string]string{
	"1,15": "3", "1,65536": "2", "1,4096": "2", "0,16777216": "0", "0,10000000": "0,1000", "1,1024": "1,2", "0,1024": "1",
	"0,0.999": "0.5", "none,snapshot,slow-follower,leader-kill": "none", // the events have their own tests
}

// shorter has the flags that end each line of a command, and so override the line's own.
var shorter = map[string]string{
	"run":      "--duration 100ms --warmup 0s --rounds 1",
	"peers":    "--duration 100ms --warmup 0s --rounds 1 --clients 4",
	"latency":  "--duration 100ms --warmup 0s --rounds 1 --clients 4",
	"versus":   "--duration 100ms --warmup 0s --rounds 1 --clients 4",
	"max-rate": "--duration 100ms --warmup 0s --rounds 1 --clients 4 --rate 200,210 --time-limit 1h",
	"chaos":    "--duration 1s --calm 0s --groups 1 --nodes 3 --faults kill-leader --plain",
}

// measures reports whether a command writes results.
func measures(command string) bool { return shorter[command] != "" && command != "chaos" }

// aboutFigures matches the failures that depend on the figures of so short a measurement.
var aboutFigures = regexp.MustCompile(`(?m)^(the figures can't be used: (INVALID|.*no put was acknowledged)|` +
	`beyond a limit|worse than A|--.* is undecided|no proof)`)

// TestReleasedCommandsRun runs each released line in a new directory, as a CI job does in a fresh
// checkout, and checks that it writes the files that it names.
func TestReleasedCommandsRun(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	alone, withPeer := theProgram(t), withPeers(t, "etcd")
	releasedLines(t, "commands.txt", func(words []string) {
		t.Run(words[0], func(t *testing.T) {
			t.Parallel()
			if slices.Contains(words, "--hosts") {
				t.Skip("SKIPPED: it would log in to the machines that it names; TestReleasedCommands checks its flags")
			}
			binary := alone
			if words[0] == "peers" { // the stand-in for etcd can't run the single nodes that other commands ask for
				binary = withPeer
			}
			var j *job
			code, stdout, stderr := measured(func() (int, string, string) {
				j = newJob(t, binary, words)
				return j.run()
			})
			planted := slices.Contains(words, "--plant") && strings.Contains(stderr, "a promise was broken")
			if code != exitOK && !aboutFigures.MatchString(stderr) && !planted {
				t.Fatalf("%v: exit code %d\n%s", j.args, code, stderr)
			}
			for _, pattern := range j.files(code) {
				found, _ := filepath.Glob(filepath.Join(j.dir, pattern))
				if info, err := os.Stat(append(found, "")[0]); err != nil || info.Size() == 0 {
					t.Errorf("%v wrote no %s\n%s", j.args, pattern, stderr)
				}
			}
			if prints := !slices.Contains(words, "--quiet") || j.value("--json") == "-"; prints != (stdout != "") {
				t.Errorf("%v: standard output is %q", j.args, stdout)
			}
		})
	})
}

// job is a released line, shortened, in a directory that has its inputs.
type job struct {
	t           *testing.T
	binary, dir string
	args, env   []string
}

func newJob(t *testing.T, binary string, words []string) *job {
	j := &job{t: t, binary: binary, dir: t.TempDir(), env: os.Environ()}
	j.args = append(slices.Clone(words), splitArgs(shorter[words[0]])...)
	if measures(words[0]) && !slices.Contains(words, "--store") { // a log in files costs more
		j.args = append(j.args, "--store", "memory")
	}
	// A profile's other targets and its many clients add nothing to a line that doesn't name them.
	for flag, value := range map[string]string{"--target": "millrace", "--clients": "4"} {
		if slices.Contains([]string{"run", "peers", "versus"}, words[0]) && !slices.Contains(j.args, flag) {
			j.args = append(j.args, cheaper(flag+" "+value)...)
		}
	}
	for i, word := range j.args {
		switch {
		case smaller[word] != "":
			j.args[i] = smaller[word]
		case i > 0 && j.args[i-1] == "--connect": // never the line's own addresses
			j.args[i] = j.startNode()
		}
	}
	switch words[0] {
	case "run":
		j.write("own.yaml", "clients: 4\nstore: memory\n")
	case "compare", "report":
		j.writeResults()
	case "versus":
		j.makeCheckout()
	case "chaos":
		j.write("old", j.script())
	}
	return j
}

// value returns the last value of a flag, "" without.
func (j *job) value(flag string) (value string) {
	for i := range j.args[1:] {
		if j.args[i] == flag {
			value = j.args[i+1]
		}
	}
	return value
}

// files returns patterns for the files that the line must have written.
func (j *job) files(code int) (patterns []string) {
	for _, flag := range []string{"--json", "--csv", "--benchfmt", "--html", "--hgrm", "--hlog"} {
		if name := j.value(flag); name != "" && name != "-" {
			patterns = append(patterns, strings.Replace(name, ".h", "*.h", 1)) // histograms have their scenario there
		}
	}
	perBuild := map[bool]string{true: "*"}[j.args[0] == "versus"]
	for flag, extension := range map[string]string{"--cpuprofile": "*.pprof", "--trace": "*.trace"} {
		if dir := j.value(flag); dir != "" {
			patterns = append(patterns, filepath.Join(dir, perBuild, extension))
		}
	}
	if name := j.value("--save-baseline"); name != "" && code == exitOK {
		patterns = append(patterns, baselineFile("*", name))
	}
	if measures(j.args[0]) && !slices.Contains(j.args, "--programs") {
		patterns = append(patterns, "results/2*.jsonl")
	}
	if slices.Contains([]string{"latency", "max-rate", "chaos"}, j.args[0]) {
		patterns = append(patterns, "results/2*.html")
	}
	return patterns
}

func (j *job) run() (code int, stdout, stderr string) {
	if j.args[0] == "node" { // runs until it is told to stop
		j.writeNode(false)
		n := start(j.t, j.dir, append([]string{j.binary}, j.args...)...)
		n.says(" leads\n")
		return n.end(os.Interrupt), n.words(), n.words()
	}
	c := exec.Command(j.binary, j.args...)
	var out, said bytes.Buffer
	c.Dir, c.Env, c.Stdout, c.Stderr = j.dir, j.env, &out, &said
	if err := c.Run(); c.ProcessState == nil {
		j.t.Fatal(err)
	}
	return c.ProcessState.ExitCode(), out.String(), said.String()
}

func (j *job) write(name, content string) {
	path := filepath.Join(j.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), writeProgram(path, []byte(content))); err != nil {
		j.t.Fatal(err)
	}
}

// script returns a script that runs the program, which recognizes itself by its name.
func (j *job) script() string { return fmt.Sprintf("#!/bin/sh\nexec '%s' \"$@\"\n", j.binary) }

// writeResults provides a released suite's results as each file that the line reads.
func (j *job) writeResults() {
	text := string(released(j.t, "results.jsonl"))
	for _, name := range j.args[1:] {
		if filepath.Ext(name) == ".jsonl" {
			j.write(name, text)
		}
	}
	if name := j.value("--baseline"); name != "" {
		results, err := result.ReadFile("testdata/released/results.jsonl")
		if err != nil {
			j.t.Fatal(err)
		}
		j.write(baselineFile(results[0].Machine.Kind(), name), text)
	}
}

// makeCheckout creates a git checkout with two commits, and a toolchain that "builds" the program
// under test. [TestVersus] has real builds.
func (j *job) makeCheckout() {
	for _, tool := range []string{"git", "cp"} {
		if _, err := exec.LookPath(tool); err != nil {
			j.t.Skip(err)
		}
	}
	j.write("cluster_benchmark/main.go", "package main\n")
	j.write("tools/program", j.script())
	j.write("tools/go", "#!/bin/sh\nwhile [ \"$1\" != -o ]; do shift; done\ncp \"${0%/*}/program\" \"$2\"\n")
	j.env = slices.DeleteFunc(j.env, func(v string) bool { return strings.HasPrefix(v, "GIT_") }) // as a hook sets them
	j.env = append(j.env, "PATH="+j.dir+"/tools:"+os.Getenv("PATH"), "GIT_CONFIG_GLOBAL="+os.DevNull)
	const commit = "-c user.name=test -c user.email=test@example.org commit --allow-empty -m test"
	for _, args := range []string{"init -b main", "add .", commit, commit} {
		git := exec.Command("git", strings.Fields(args)...)
		git.Dir, git.Env = j.dir, j.env
		if out, err := git.CombinedOutput(); err != nil {
			j.t.Fatalf("git %s: %v\n%s", args, err, out)
		}
	}
}

// writeNode writes node.yaml for a cluster of one node, and returns its address for clients.
func (j *job) writeNode(certified bool) string {
	addresses := loopback.Addresses(j.t, 2)
	text := fmt.Sprintf("cluster: test\nnode: 1\nstore: memory\npeers: %s\nclients: %s\nmembers:\n  1: %[1]s\n", addresses[0], addresses[1])
	if certified {
		text += "certificate: node.pem\nkey: node.pem\nauthorities: node.pem\n"
	}
	j.write("node.yaml", text)
	return addresses[1]
}

// startNode starts a cluster of one node, with TLS if the line has an identity, and returns its
// address.
func (j *job) startNode() string {
	identity := j.value("--identity")
	if identity != "" {
		authority, err := trust.NewAuthority("test")
		if err != nil {
			j.t.Fatal(err)
		}
		j.writeIdentity(identity, authority, 0)
		j.writeIdentity("node.pem", authority, 1)
	}
	address := j.writeNode(identity != "")
	start(j.t, j.dir, j.binary, "node", "--config", "node.yaml").says(" leads\n")
	return address
}

// writeIdentity writes the certificate, the key and the authority of a node, or for 0 of a client,
// to one file.
func (j *job) writeIdentity(name string, authority *trust.Authority, node codec.NodeID) {
	issued, err := authority.Issue("test", node)
	if err != nil {
		j.t.Fatal(err)
	}
	files, err := issued.Write(j.t.TempDir(), "own", authority)
	var whole []byte
	for _, file := range []string{files.Certificate, files.Key, files.Authorities} {
		part, failure := os.ReadFile(file)
		whole, err = append(whole, part...), errors.Join(err, failure)
	}
	if err != nil {
		j.t.Fatal(err)
	}
	j.write(name, string(whole))
}
