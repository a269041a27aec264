package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/trust"
)

const testToken = "the-token-of-these-tests"

func TestMain(m *testing.M) {
	flag.Parse()
	if err := os.Setenv(trust.TokenVariable, testToken); err != nil { // for the nodes and the command
		panic("BUG: " + err.Error())
	}
	var tests goleak.TestingM = twiceAsMany{m}
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.parallel" { // the user has chosen
			tests = m
		}
	})
	leaks.VerifyTestMain(tests, // but for a pool that gnet imports
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock"))
}

// twiceAsMany runs more tests at once than other packages do. The commands need real sockets, and
// so real time, which they spend almost entirely in pauses.
type twiceAsMany struct{ *testing.M }

func (m twiceAsMany) Run() int {
	parallel := flag.Lookup("test.parallel").Value.(flag.Getter)
	if err := parallel.Set(fmt.Sprint(2 * parallel.Get().(int))); err != nil {
		panic("BUG: " + err.Error())
	}
	return m.M.Run()
}

// lines is a state machine that keeps all entries.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) Apply(entries []engine.Entry, _ []engine.Result) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		l.all = append(l.all, string(e.Data))
	}
	return nil
}

func (l *lines) Snapshot() (engine.SnapshotSource, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, err := json.Marshal(l.all)
	return source{bytes.NewReader(b)}, err
}

type source struct{ io.WriterTo }

func (source) Close() error { return nil }

func (l *lines) Restore(r io.Reader) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = nil
	return json.NewDecoder(r).Decode(&l.all)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.all, " ")
}

// open starts a node, and closes it at the end of the test.
func open(t *testing.T, cfg engine.Config) (*engine.Raft, *lines) {
	t.Helper()
	state := new(lines)
	return openWith(t, cfg, state), state
}

func openWith(t *testing.T, cfg engine.Config, sm engine.StateMachine) *engine.Raft {
	t.Helper()
	if cfg.Listen == "" {
		cfg.Listen = loopback.Address(t)
	}
	node, err := engine.Open(cfg, sm)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() }) // most are closed before
	return node
}

// leads makes a node stand for election until there is a leader, which saves the timeout. Each
// attempt gets more time, since the next one ends it.
func leads(t *testing.T, node *engine.Raft) {
	t.Helper()
	for wait := 100 * time.Millisecond; ; wait *= 2 {
		_ = node.Trigger().Elect() // refused if another node leads
		soon, cancel := context.WithTimeout(t.Context(), wait)
		_, err := node.WaitLeader(soon)
		cancel()
		if err == nil {
			return
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
	}
}

// write makes a data directory with some entries, and returns the node, which still runs.
func write(t *testing.T, cluster, dir string, texts ...string) *engine.Raft {
	t.Helper()
	node, _ := open(t, engine.Config{
		NodeID: 1, ClusterID: cluster, Dir: dir,
		Listen:   "127.0.0.1:0",                      // with a fixed port, Initialize would wait a second for other members
		Switches: engine.Switches{NoElections: true}, // only the one below, so that the term is 1
		Compare:  engine.CompareOff,                  // records would come between the entries at any time
	})
	if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		t.Fatal(err)
	}
	if err := node.Trigger().Elect(); err != nil {
		t.Fatal(err)
	}
	if _, err := node.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	for at := range engine.Watch(t.Context(), node, func(m engine.Metrics) engine.Index { return m.Membership.LogID.Index }) {
		if at > 1 { // the leader has recorded the incarnation, so the entries that follow are always the same
			break
		}
	}
	for _, text := range texts {
		if _, err := node.Propose(t.Context(), []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	return node
}

// TestDumpPrintsTheTime of the entries that follow.
func TestDumpPrintsTheTime(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	began := time.Now().UTC().Truncate(time.Millisecond)
	node, _ := open(t, engine.Config{NodeID: 1, ClusterID: "clock", Dir: data, Listen: "127.0.0.1:0", EntryTime: time.Hour})
	if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		t.Fatal(err)
	}
	leads(t, node)
	if _, err := node.Propose(t.Context(), []byte("x")); err != nil {
		t.Fatal(err)
	}
	closed(t, node)
	text, _ := millrace(t, 0, "dump", data)
	lines, _ := millrace(t, 0, "dump", data, "--json")
	_, inText, _ := strings.Cut(text, "session     time ")
	_, inJSON, _ := strings.Cut(lines, `"time":"`)
	for _, found := range []string{inText, inJSON} {
		at, err := time.Parse(time.RFC3339, found[:min(len(found), len("2006-01-02T15:04:05.000Z"))])
		if err != nil || at.Before(began) || at.After(time.Now()) {
			t.Errorf("the time is %v, %v, want one since %v:\n%s%s", at, err, began, text, lines)
		}
	}
}

func closed(t *testing.T, node *engine.Raft) {
	t.Helper()
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
}

// millrace runs a command line, and returns what it prints.
func millrace(t *testing.T, code int, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	if got := run(args, &out, &errs); got != code {
		t.Errorf("millrace %q: exit code %d, want %d; it prints\n%s%s", args, got, code, &out, &errs)
	}
	if strings.Contains(errs.String(), "Usage:") || strings.Contains(errs.String(), "goroutine ") {
		t.Errorf("millrace %q prints a usage page or a stack trace:\n%s", args, &errs)
	}
	return out.String(), errs.String()
}

// contents returns all files below a directory.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		files[path] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

var (
	addresses = regexp.MustCompile(`127\.[0-9.]+:[0-9]+`)
	dates     = regexp.MustCompile(`(created|written) +.*`)
)

// golden replaces the parts of an output that differ between runs.
func golden(dir, text string) string {
	text = dates.ReplaceAllString(addresses.ReplaceAllString(text, "ADDRESS"), "$1 DATE")
	text = terms.ReplaceAllString(text, "${1}1")
	return strings.ReplaceAll(text, dir+string(filepath.Separator), "")
}

// terms matches a term that comes from the clock.
var terms = regexp.MustCompile(`(T|"term":)\d{13}`)

func wants(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("it prints\n%s\nwant\n%s", got, want)
	}
}

// TestOneNode examines, dumps, recovers and imports what one node wrote.
func TestOneNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data, export := filepath.Join(dir, "data"), filepath.Join(dir, "export")
	node := write(t, "orders", data, "Grüße <b>", "zwei\nZeilen")
	if _, err := node.Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	_, running := millrace(t, exitFailed, "examine", data)
	if !strings.Contains(running, "already open in this or another process") {
		t.Errorf("of a node that runs, it says %q", running)
	}
	session, err := node.OpenSession(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := session.Do(t.Context(), []byte{0xff, 0}); err != nil {
		t.Fatal(err)
	}
	closed(t, node)
	before := contents(t, dir)

	out, _ := millrace(t, 0, "examine", export, data)
	wants(t, golden(dir, out), `data
  node       1 of cluster orders
  log        entries 1 to 7, the last is T1-N1-7; committed up to 7 or more
  snapshot   up to entry T1-N1-5, 40B of state, 69B of sessions
  rules      the data needs version 1
  members    majority of [1]
             1 at ADDRESS
  created DATE
  written DATE

export
  export     of cluster orders
  snapshot   up to entry T1-N1-5, 40B of state, 69B of sessions
  rules      the data needs version 1
  members    majority of [1]
             1 at ADDRESS
  written DATE
`)
	out, _ = millrace(t, 0, "dump", data)
	id := fmt.Sprint(uint64(session.ID()))
	wants(t, strings.ReplaceAll(golden(dir, out), id, "SESSION"), `snapshot up to entry T1-N1-5, 40B of state, 69B of sessions
       1  T0-N0              membership  majority of [1], 1 at ADDRESS
       2  T1-N1  blank
       3  T1-N1  membership  majority of [1], 1 at ADDRESS
       4  T1-N1  normal      Grüße <b>
       5  T1-N1  normal      zwei\nZeilen
       6  T1-N1  session     SESSION register
       7  T1-N1  session     SESSION command 1: hex:ff00
`)
	out, _ = millrace(t, 0, "dump", data, "--json", "--from", "5", "--to", "7")
	_, entries, _ := strings.Cut(out, "\n")
	wants(t, strings.ReplaceAll(golden(dir, entries), id, "0"), `{"index":5,"term":1,"leader":1,"kind":"normal","committed":true,"text":"zwei\nZeilen"}
{"index":6,"term":1,"leader":1,"kind":"session","committed":true,"session":{"id":0,"op":"register"}}
{"index":7,"term":1,"leader":1,"kind":"session","committed":true,"session":{"id":0,"op":"command","serial":1},"base64":"/wA="}
`)
	out, _ = millrace(t, 0, "dump", data, "--data", "hex", "--from", "5", "--to", "5")
	if !strings.HasSuffix(out, "  7a7765690a5a65696c656e\n") {
		t.Errorf("in hex digits, it prints %q", out)
	}
	if out, _ = millrace(t, 0, "dump", export, "--json"); !strings.HasPrefix(golden(dir, out), `{"snapshot":{"index":5,"term":1,"leader":1,`) {
		t.Errorf("of an export, it prints %q", out)
	}
	var described description
	if out, _ = millrace(t, 0, "examine", "--json", data); json.Unmarshal([]byte(out), &described) != nil || described.Last.Index != 7 || described.Written == nil {
		t.Errorf("in JSON, it prints %q", out)
	}

	at := loopback.Address(t)
	recovered, until, imported := filepath.Join(dir, "recovered"), filepath.Join(dir, "until"), filepath.Join(dir, "imported")
	out, _ = millrace(t, 0, "recover", data, recovered, "--cluster", "orders-2", "--address", at)
	wants(t, golden(dir, out), "node 1 of cluster orders-2 is ready in recovered, with all data up to entry 7\n")
	if !maps.Equal(before, contentsOf(t, data, export)) {
		t.Error("the commands have changed what they read")
	}
	for _, c := range []struct {
		dir, cluster, want string
		args               []string
	}{
		{recovered, "orders-2", "Grüße <b> zwei\nZeilen \xff\x00", nil},
		{until, "orders-3", "Grüße <b> zwei\nZeilen", []string{"recover", data, until, "--until", "5", "--address", at, "--id", "4", "--older"}},
		{imported, "orders-4", "Grüße <b> zwei\nZeilen", []string{"import", export, imported, "--members", "1=" + at, "--id", "1"}},
	} {
		id := engine.NodeID(1)
		if c.args != nil {
			var made ready
			out, _ := millrace(t, 0, append(c.args, "--cluster", c.cluster, "--json")...)
			if err := json.Unmarshal([]byte(out), &made); err != nil || made.Cluster != c.cluster || made.LeftOut != made.Last/5*2 {
				t.Errorf("%q prints %s", c.args, out)
			}
			id = made.Node
		}
		node, state := open(t, engine.Config{NodeID: id, ClusterID: c.cluster, Dir: c.dir, Listen: at})
		leads(t, node)
		if _, err := node.EnsureLinearizable(t.Context()); err != nil || state.String() != c.want {
			t.Errorf("%s holds %q, %v, want %q", c.dir, state, err, c.want)
		}
		closed(t, node)
	}
}

func contentsOf(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, dir := range dirs {
		maps.Copy(all, contents(t, dir))
	}
	return all
}

// TestRecoverFromTheMostComplete: a directory that holds less than another one near it is refused,
// unless that is wanted.
func TestRecoverFromTheMostComplete(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data := func(parts ...string) string { return filepath.Join(append([]string{dir}, parts...)...) }
	closed(t, write(t, "kv", data("old", "1"), "a"))
	closed(t, write(t, "users", data("old", "3"), make([]string, 9)...))
	for _, to := range []string{data("old", "2"), data("backup")} {
		if err := os.CopyFS(to, os.DirFS(data("old", "1"))); err != nil {
			t.Fatal(err)
		}
	}
	node, _ := open(t, engine.Config{NodeID: 1, ClusterID: "kv", Dir: data("old", "2"), Listen: "127.0.0.1:0"})
	leads(t, node)
	if _, err := node.Propose(t.Context(), []byte("b")); err != nil {
		t.Fatal(err)
	}
	closed(t, node)
	// As cp -a kv-data/1 backup does, if backup exists.
	millrace(t, 0, "recover", data("old", "2"), data("backup", "1"), "--cluster", "kv2", "--address", "127.0.0.1:7001")
	for i, c := range []struct {
		from, want string
		more       []string
	}{
		{from: data("old", "1"), want: data("old", "2") + " of cluster kv "},
		{from: data("old", "2")},
		{from: data("old", "1"), more: []string{"--older"}},
		{from: data("old", "1"), more: []string{"--until", "4"}}, // of which the other one has as much
		{from: data("backup"), want: data("backup", "1") + " of cluster kv2 "},
	} {
		args := append([]string{"recover", c.from, data("new", fmt.Sprint(i)), "--cluster", "kv3", "--address", "127.0.0.1:7001"}, c.more...)
		code := 0
		if c.want != "" {
			code = exitIncomplete
		}
		if _, got := millrace(t, code, args...); !strings.Contains(got, c.want) {
			t.Errorf("%q prints %s, want %s", args, got, c.want)
		}
	}
	out, problem := millrace(t, exitFailed, "examine", data("none"), data("old", "1"), data("backup"), data("old", "2"), data("old"))
	if !strings.HasPrefix(out, data("old", "2")+"\n") || !strings.Contains(out, "it contains another data directory") {
		t.Errorf("examine prints\n%s", out)
	}
	for _, want := range []string{data("none") + ": " + notFound(), data("old") + " is not a data directory, but contains some, such as " + data("old", "1")} {
		if !strings.Contains(problem, want) {
			t.Errorf("examine says\n%s, want %q", problem, want)
		}
	}
}

// TestRecoverBesideARunningNode: that node may have more, and its cluster may still serve clients.
func TestRecoverBesideARunningNode(t *testing.T) {
	t.Parallel()
	for cluster, code := range map[string]int{"kv": exitIncomplete, "users": 0} {
		dir := t.TempDir()
		closed(t, write(t, "kv", filepath.Join(dir, "1"), "a"))
		running := write(t, cluster, filepath.Join(dir, "2"), "a", "b")
		millrace(t, code, "recover", filepath.Join(dir, "1"), t.TempDir(), "--cluster", "kv2", "--address", "127.0.0.1:7001")
		closed(t, running)
	}
}

// TestMissingEnd: if the newest file of a log is lost, the operator must learn that before and
// during a recovery.
func TestMissingEnd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	node, _ := open(t, engine.Config{NodeID: 1, ClusterID: "kv", Dir: data, SegmentBytes: 4096})
	if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		t.Fatal(err)
	}
	leads(t, node)
	for range 10 {
		if _, err := node.Propose(t.Context(), bytes.Repeat([]byte("x"), 1500)); err != nil {
			t.Fatal(err)
		}
	}
	closed(t, node)
	segments, err := filepath.Glob(filepath.Join(data, "wal", "0*"))
	if err != nil || len(segments) < 2 {
		t.Fatalf("%v, segments %q", err, segments)
	}
	if err := os.Remove(segments[len(segments)-1]); err != nil {
		t.Fatal(err)
	}
	if out, _ := millrace(t, 0, "examine", data); !strings.Contains(out, "WARNING    the end of its log is missing: ") {
		t.Errorf("examine prints\n%s", out)
	}
	if out, warned := millrace(t, 0, "dump", data); !strings.Contains(out, "  normal      xxx") || !strings.Contains(warned, "the end of the log is missing") {
		t.Errorf("dump warns of %q", warned)
	}
	recovers := []string{"recover", data, filepath.Join(dir, "new"), "--cluster", "kv2", "--address", "127.0.0.1:7001"}
	if _, says := millrace(t, exitIncomplete, recovers...); !strings.Contains(says, segments[len(segments)-1]) || exists(filepath.Join(dir, "new", identityFile)) {
		t.Errorf("recover says %q, want the missing file, and no new node", says)
	}
	_, warned := millrace(t, 0, append(recovers, "--older")...)
	if !strings.Contains(warned, "the end of the log is missing") {
		t.Errorf("recover warns of %q", warned)
	}
	if err := os.WriteFile(segments[0], []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"examine", "dump"} {
		if _, problem := millrace(t, exitFailed, command, data); !strings.Contains(problem, segments[0]) {
			t.Errorf("%s says %q of a damaged file", command, problem)
		}
	}
}

// TestHosts: a host's directory has several groups.
func TestHosts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, groups := range [][]engine.GroupID{{1, 3}, {7}} {
		data := filepath.Join(dir, fmt.Sprint(len(groups)))
		host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "hosts", Dir: data, Listen: loopback.Address(t)}})
		if err != nil {
			t.Fatal(err)
		}
		for _, group := range groups {
			node, err := host.Open(group, engine.GroupConfig{}, new(lines))
			if err == nil {
				err = node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()}))
			}
			if err == nil {
				_, err = node.WaitLeader(t.Context())
			}
			if err == nil {
				_, err = node.Propose(t.Context(), fmt.Append(nil, "in group ", group))
			}
			if err != nil {
				t.Fatal(errors.Join(err, host.Close()))
			}
		}
		if err := host.Close(); err != nil {
			t.Fatal(err)
		}
	}
	several, one, made := filepath.Join(dir, "2"), filepath.Join(dir, "1"), filepath.Join(dir, "new", "made")
	recovers := func(more ...string) []string {
		return append([]string{"recover", several, made, "--cluster", "hosts-2", "--address", "127.0.0.1:7001"}, more...)
	}
	for _, c := range []struct {
		code int
		want string
		args []string
	}{
		{0, "groups     [1 3]; see one with --group\n", []string{"examine", several}},
		{0, "groups     [1 3]; this is group 3\n", []string{"examine", several, "--group", "3"}},
		{0, "groups     [7]; this is group 7\n", []string{"examine", one}},
		{exitUsage, "the groups [1 3]: choose one with --group", []string{"dump", several}},
		{exitUsage, "--group 2, want one of the groups in its log, [1 3]", []string{"dump", several, "--group", "2"}},
		{0, "normal      in group 3\n", []string{"dump", several, "--group", "3"}},
		{0, "normal      in group 7\n", []string{"dump", one}},
		{exitUsage, "has the groups [1 3]: choose one with --group", recovers("--until", "2")},
		{exitUsage, "--group 2, want one of the groups in", recovers("--until", "2", "--group", "2")},
		{exitUsage, "--groups [2], want some of those in", recovers("--groups", "2")},
		{exitUsage, `has "x", want IDs of groups, such as 1,3, each once`, recovers("--groups", "1,x")},
		{exitIncomplete, "has no group 7, but", recovers()},
		{0, "node 1 of cluster hosts-2 is ready in " + made + ", with the groups [1 3]\n", recovers("--older")},
		{0, "normal      in group 3\n", []string{"dump", made, "--group", "3"}},
	} {
		if out, problem := millrace(t, c.code, c.args...); !strings.Contains(out+problem, c.want) {
			t.Errorf("%q prints\n%s%s, want %q", c.args, out, problem, c.want)
		}
	}
}

// TestBadValues: each error names the value and what was expected, and nothing is written.
func TestBadValues(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data, export, made := filepath.Join(dir, "data"), filepath.Join(dir, "export"), filepath.Join(dir, "new")
	node := write(t, "kv", data, "x")
	if _, err := node.Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	closed(t, node)
	recovers := []string{"recover", data, made, "--cluster", "kv2", "--address", "127.0.0.1:7001"}
	imports := []string{"import", export, made, "--cluster", "kv2", "--id", "1", "--members", "1=127.0.0.1:7001"}
	with := func(args []string, more ...string) []string { return append(args[:len(args):len(args)], more...) }
	for _, c := range []struct {
		want string
		args []string
	}{
		{`unknown command "nonsense"`, []string{"nonsense"}},
		{`unknown command "nonsense"`, []string{"help", "nonsense"}},
		{"unknown flag: --nonsense", []string{"examine", "--nonsense"}},
		{"examine with the arguments [], want the directories", []string{"examine"}},
		{`dump with the arguments [""], want the directory`, []string{"dump", ""}},
		{"--snapshot-dir x with 2 directories, want one", []string{"examine", data, data, "--snapshot-dir", "x"}},
		{`"0" for "--group" flag: want the ID of a group, a whole number from 1`, []string{"examine", data, "--group", "0"}},
		{`"yes" for "--json"`, []string{"examine", data, "--json=yes"}},
		{`"-1" for "--from" flag: want the index of an entry`, []string{"dump", data, "--from", "-1"}},
		{`"x" for "--to" flag: want the index of an entry`, []string{"dump", data, "--to", "x"}},
		{"--from 3 --to 2, want a range", []string{"dump", data, "--from", "3", "--to", "2"}},
		{"--from 99, but the log ends with entry 4", []string{"dump", data, "--from", "99"}},
		{"--data is octal, want text, hex, base64", []string{"dump", data, "--data", "octal"}},
		{"--cluster is missing", recovers[:3]},
		{"--cluster is kv, want another name", with(recovers, "--cluster", "kv")},
		{`--address is "10.0.0.1", want the HOST:PORT`, with(recovers, "--address", "10.0.0.1")},
		{`"x" for "--id" flag: want the ID of a node`, with(recovers, "--id", "x")},
		{"--until 9, want an entry from 1 to 4", with(recovers, "--until", "9")},
		{`"maybe" for "--older"`, with(recovers, "--older=maybe")},
		{"files, such as DURABLE, want an empty directory", []string{"recover", data, data, "--cluster", "kv2", "--address", "127.0.0.1:7001"}},
		{"want a directory that is neither inside of", []string{"recover", data, filepath.Join(data, "new"), "--cluster", "kv2", "--address", "127.0.0.1:7001"}},
		{"want a directory that is neither inside of", with(recovers, "--new-snapshot-dir", filepath.Join(data, "snapshot", "new"))},
		{"want a directory that is neither inside of", with([]string{"import", export, filepath.Join(export, "new")}, imports[3:]...)},
		{`is an export, want the data directory of a stopped node; "millrace import"`, with([]string{"recover", export, made}, recovers[3:]...)},
		{"--snapshot-dir", with(recovers, "--snapshot-dir")},
		{"--new-snapshot-dir", with(recovers, "--new-snapshot-dir")},
		{"--cluster is missing", imports[:3]},
		{"--id is missing", imports[:5]},
		{"--members is missing", imports[:7]},
		{`--members: a list of nodes with 2:x, want ID=HOST:PORT`, with(imports, "--members", "1=127.0.0.1:7001,2:x")},
		{"--members: a list of nodes with ID 1 twice", with(imports, "--members", "1=127.0.0.1:7001,1=127.0.0.1:7002")},
		{"--id 2 is not among --members", with(imports, "--id", "2")},
		{`is the data directory of a node, want an export; "millrace recover"`, with([]string{"import", data, made}, imports[3:]...)},
	} {
		out, problem := millrace(t, exitUsage, c.args...)
		if !strings.Contains(problem, c.want) || out != "" {
			t.Errorf("%q prints %s%s, want %q", c.args, out, problem, c.want)
		}
	}
	if names, err := os.ReadDir(made); len(names) > 0 {
		t.Errorf("%s has %v, %v", made, names, err)
	}
}

// TestProgress: a command that takes longer than a second says how far it is.
func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		shown := make(chan struct{})
		end := showProgress(&out, "reading data", sync.OnceValue(func() int64 { close(shown); return 1_500_000 }))
		<-shown
		end()
		end()
		wants(t, out.String(), "reading data: 1.50MB (1s)\n")
	})
}

func TestReadable(t *testing.T) {
	for data, want := range map[string]string{
		"日本\u3000語 👩\u200d🚀 \"quoted\"": "日本\u3000語 👩\u200d🚀 \"quoted\"",
		"a\tb\x1b[2J\u202e":             `a\tb\u001b[2J\u202e`,
		"\xff":                          "hex:ff",
	} {
		if got := string(appendReadable(nil, []byte(data))); got != want {
			t.Errorf("%q becomes %q, want %q", data, got, want)
		}
	}
}

// TestCompletion: a shell shows what flags are for, as text.
func TestCompletion(t *testing.T) {
	t.Parallel()
	out, _ := millrace(t, 0, "__complete", "status", "--")
	if !strings.Contains(out, "--at\tHOST:PORT where a node") {
		t.Errorf("completion prints\n%s", out)
	}
}

// fullDisk takes no bytes.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// TestLostOutputIsAFailure: a script that writes a report to a file must not take half of it for
// the whole.
func TestLostOutputIsAFailure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	closed(t, write(t, "orders", dir, "a"))
	for _, args := range [][]string{{"examine", dir}, {"examine", dir, "--json"}, {"dump", dir}, {"help"}} {
		var errs bytes.Buffer
		if code := run(args, fullDisk{}, &errs); code != exitFailed || !strings.Contains(errs.String(), syscall.ENOSPC.Error()) {
			t.Errorf("millrace %q: exit code %d, %q, want %d and the reason", args, code, &errs, exitFailed)
		}
	}
}

// notFound returns this system's words for a missing file.
func notFound() string { return syscall.ENOENT.Error() }
