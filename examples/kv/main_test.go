package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/internal/trust"
)

const snapshotEntries = 50

// cluster runs this program as processes on loopback, as described in README.md.
type cluster struct {
	*testing.T
	binary, dir  string
	tool         string         // command millrace
	peers, nodes map[int]string // addresses by id, for the other nodes and for clients
	running      map[int]*exec.Cmd
}

// programName is the name under which this binary runs the program instead of its tests.
const programName = "kv"

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == programName {
		main()
		os.Exit(0)
	}
	testenv.Prepare()
	os.Setenv(trust.TokenVariable, "the token of these tests") // for the nodes and command millrace
	var err error
	if toolDir, err = os.MkdirTemp("", "kv-test-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(toolDir)
	m.Run()
}

// build prepares the program and the addresses of nodes 1 to 4, without starting any.
func build(t *testing.T) *cluster {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{
		T: t, dir: t.TempDir(), peers: map[int]string{}, nodes: map[int]string{}, running: map[int]*exec.Cmd{},
	}
	c.binary = filepath.Join(c.dir, programName)
	if err := os.Symlink(self, c.binary); err != nil {
		t.Fatal(err)
	}
	for id := 1; id <= 4; id++ {
		c.peers[id], c.nodes[id] = loopback.Address(t), loopback.Address(t)
	}
	t.Cleanup(func() {
		for id := range c.running {
			_ = c.end(id, syscall.SIGKILL) // reports the kill
		}
	})
	return c
}

// start starts a node and returns when it prints its addresses.
func (c *cluster) start(id int, more ...string) {
	c.Helper()
	args := append([]string{"serve", "-id", fmt.Sprint(id), "-dir", c.data(id), "-listen", c.peers[id],
		"-http", c.nodes[id], "-snapshot-entries", fmt.Sprint(snapshotEntries)}, more...)
	cmd := exec.Command(c.binary, args...)
	log, err := os.OpenFile(c.data(id)+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		c.Fatal(err)
	}
	defer log.Close()
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		c.Fatal(err)
	}
	c.running[id] = cmd
	want := fmt.Sprintf("node %d: peers at %s, clients at http://%s\n", id, c.peers[id], c.nodes[id])
	if line, err := bufio.NewReader(out).ReadString('\n'); strings.Replace(line, "https://", "http://", 1) != want {
		c.Fatalf("node %d prints %q (%v), want %q", id, line, err, want)
	}
}

func (c *cluster) data(id int) string { return filepath.Join(c.dir, fmt.Sprint(id)) }

// end sends a node a signal and returns its exit error.
func (c *cluster) end(id int, signal os.Signal) error {
	c.Helper()
	cmd := c.running[id]
	delete(c.running, id)
	if err := cmd.Process.Signal(signal); err != nil {
		c.Fatal(err)
	}
	return cmd.Wait()
}

// addresses returns the HTTP addresses of nodes.
func (c *cluster) addresses(nodes []int) []string {
	var list []string
	for _, id := range nodes {
		list = append(list, c.nodes[id])
	}
	return list
}

// kv runs a client command on the given nodes and returns its output.
func (c *cluster) kv(command string, nodes []int, args ...string) (string, error) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	flags := []string{command, "-nodes", strings.Join(c.addresses(nodes), ","), "-timeout", "30s"}
	out, err := exec.CommandContext(ctx, c.binary, append(flags, args...)...).CombinedOutput()
	return strings.TrimSuffix(string(out), "\n"), err
}

// want fails the test unless a command succeeds with that output.
func (c *cluster) want(printed, command string, nodes []int, args ...string) {
	c.Helper()
	if out, err := c.kv(command, nodes, args...); err != nil || out != printed {
		c.Fatalf("kv %s %q at nodes %v prints %q (%v), want %q\n%s", command, args, nodes, out, err, printed, c.logs())
	}
}

// refused fails the test unless a command fails with an output that contains printed.
func (c *cluster) refused(printed, command string, nodes []int, args ...string) {
	c.Helper()
	if out, err := c.kv(command, nodes, args...); err == nil || !strings.Contains(out, printed) {
		c.Fatalf("kv %s %q at nodes %v prints %q (%v), want an error that says %q", command, args, nodes, out, err, printed)
	}
}

func (c *cluster) logs() string {
	var all strings.Builder
	for id := range c.nodes {
		log, err := os.ReadFile(c.data(id) + ".log")
		fmt.Fprintf(&all, "node %d: %v\n%s\n", id, err, log)
	}
	return all.String()
}

// operate runs command millrace, which may ask the given nodes.
func (c *cluster) operate(nodes []int, args ...string) string {
	c.Helper()
	if c.tool == "" {
		c.tool = buildTool(c.T)
	}
	out, err := exec.CommandContext(c.Context(), c.tool, append(args, "--at", strings.Join(c.addresses(nodes), ","))...).CombinedOutput()
	if err != nil {
		c.Fatalf("millrace %q: %v, %s\n%s", args, err, out, c.logs())
	}
	return string(out)
}

// status returns what a node says about itself.
func (c *cluster) status(id int) (s admin.Status) {
	c.Helper()
	_, body, err := request{method: "GET", path: "/millrace/v1/status"}.send(c.Context(), c.nodes[id])
	if err == nil {
		err = json.Unmarshal([]byte(body), &s)
	}
	if err != nil {
		c.Fatalf("status of node %d: %v, %s", id, err, body)
	}
	return s
}

// leader waits for a leader.
func (c *cluster) leader(nodes []int) int {
	c.Helper()
	c.operate(nodes, "status", "--wait")
	for _, id := range nodes {
		if c.status(id).Role == "leader" {
			return id
		}
	}
	c.Fatalf("nobody leads\n%s", c.logs())
	return 0
}

// exactlyOnce repeats a swap, like a client that got no answer to the first one. It must take
// effect once.
func (c *cluster) exactlyOnce(nodes []int) {
	c.Helper()
	client := patientClient(c.addresses(nodes))
	ask := func(r request) (string, error) { return client.ask(c.Context(), r) }
	id, err := ask(request{method: "POST", path: "/sessions"})
	if err != nil {
		c.Fatal(err)
	}
	swap := func(serial int, old, value string) error {
		_, err := ask(request{method: "PUT", path: keyPath("once") + "&old=" + old, body: value, session: fmt.Sprint(id, " ", serial)})
		return err
	}
	c.want("ok", "put", nodes, "once", "1")
	for range 2 {
		if err := swap(1, "1", "2"); err != nil {
			c.Errorf("a repeated swap: %v", err)
		}
	}
	c.want("2", "get", nodes, "once")
	if err := swap(2, "1", "3"); err == nil {
		c.Error("a new swap was treated as a repetition")
	}
	if _, err := ask(request{method: "DELETE", path: "/sessions/" + id}); err != nil {
		c.Error(err)
	}
	if err := swap(3, "2", "3"); err == nil || !strings.Contains(err.Error(), id) {
		c.Errorf("a swap in a closed session: %v, want an error that names session %s", err, id)
	}
}

// fill writes that many values.
func (c *cluster) fill(nodes []int, values int) {
	c.Helper()
	client := patientClient(c.addresses(nodes))
	for i := range values {
		if _, err := client.ask(c.Context(), request{method: "PUT", path: keyPath(fmt.Sprint("fill-", i)), body: "x"}); err != nil {
			c.Fatalf("%v\n%s", err, c.logs())
		}
	}
}

// untilPurged returns when every node has purged its first entry.
func (c *cluster) untilPurged(nodes []int) {
	c.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for range 1000 {
		purged := true
		for _, id := range nodes {
			purged = purged && c.status(id).First > 1
		}
		if purged {
			return
		}
		<-tick.C
	}
	c.Fatalf("a log was not purged\n%s", c.logs())
}

func without(nodes []int, id int) []int {
	return slices.DeleteFunc(slices.Clone(nodes), func(n int) bool { return n == id })
}

// TestThreeProcesses follows README.md and then kills nodes: the leader is killed and returns,
// another node loses its disk and is replaced by a fourth, and all nodes end cleanly.
func TestThreeProcesses(t *testing.T) {
	t.Parallel()
	c, all := build(t), []int{1, 2, 3}
	first := fmt.Sprintf("1=%s,2=%s,3=%s", c.peers[1], c.peers[2], c.peers[3])
	c.start(1, "-init", first)
	c.start(2)
	c.start(3)
	c.want("ok", "put", all, "kept", "in snapshots")
	c.want("ok", "put", all, "color", "green")
	c.want("green", "get", all, "color")
	c.refused("no such key", "get", all, "colour")
	c.refused("no such key", "cas", all, "colour", "green", "blue")
	c.want("ok", "cas", all, "color", "green", "blue")
	c.refused(`the value is "blue"`, "cas", all, "color", "green", "red")
	c.want("ok", "del", all, "color")
	c.refused("no such key", "get", all, "color")
	c.want("ok", "put", all, "a/b c", "spaces and\nlines")
	c.want("ok", "put", all, ".", "dot")
	c.want("dot", "get", all, ".")
	c.refused("the key is empty", "get", all, "")

	lost := c.leader(all)
	c.exactlyOnce(all)
	if err := c.end(lost, syscall.SIGKILL); err == nil {
		t.Error("a killed process ends without an error")
	}
	c.want("spaces and\nlines", "get", all, "a/b c")
	c.want("ok", "put", all, "color", "red")
	c.fill(all, 4*snapshotEntries)
	c.untilPurged(without(all, lost))
	c.start(lost, "-init", first) // as before; the entries that it missed are only in snapshots
	c.untilPurged([]int{lost})
	c.want("ok", "put", all, "color", "brown")

	leads := c.leader(all)
	lost = without(all, leads)[0]
	_ = c.end(lost, syscall.SIGKILL)
	if err := os.RemoveAll(c.data(lost)); err != nil {
		t.Fatal(err)
	}
	now := append(without(all, lost), 4)
	c.start(4)
	c.operate(all, "replace", fmt.Sprint(lost), "4="+c.peers[4])
	c.want("brown", "get", now, "color")
	lost = c.leader(now)
	_ = c.end(lost, syscall.SIGKILL)
	c.want("in snapshots", "get", now, "kept")
	c.start(lost)
	c.want("brown", "get", now, "color")
	if quorum := fmt.Sprint(c.status(c.leader(now)).Quorum); quorum != fmt.Sprint("[majority of ", now, "]") {
		t.Errorf("voters are %s, want %v", quorum, now)
	}
	for _, id := range now {
		if err := c.end(id, syscall.SIGTERM); err != nil {
			t.Errorf("node %d ends with %v\n%s", id, err, c.logs())
		}
	}
}

// Nodes 1 and 2 start as on the first day, without their data, while node 3, which has it, is down.
func TestInitWaitsForAllNodes(t *testing.T) {
	t.Parallel()
	c := build(t)
	c.start(1, "-init", fmt.Sprintf("1=%s,2=%s,3=%s", c.peers[1], c.peers[2], c.peers[3]))
	c.start(2)
	// The timeout is enough for an election.
	c.refused("no node could complete the request", "get", []int{1, 2}, "-timeout", "4s", "color")
	if members := c.status(1).Members; len(members) > 0 {
		t.Errorf("node 1 has formed a cluster of %v", members)
	}
	if err := c.end(1, syscall.SIGTERM); err != nil {
		t.Errorf("a node that waits ends with %v", err)
	}
}

// TestMistakesAreNamed: errors name the mistake and the expected input.
func TestMistakesAreNamed(t *testing.T) {
	for want, args := range map[string][]string{
		"usage:":                              {},
		"unknown command \"set\"":             {"set", "a", "b"},
		"put with 1 arguments, want 2":        {"put", "a"},
		"-id 0":                               {"serve"},
		"arguments [\"now\"]":                 {"serve", "-id", "1", "now"},
		"-init: a list of nodes with 2, ":     {"serve", "-id", "1", "-init", "1=127.0.0.1:7001,2"},
		"listen address \"0.0.0.0:7001\" can": {"serve", "-id", "1", "-dir", t.TempDir(), "-listen", "0.0.0.0:7001"},
		"-http \"0.0.0.0:8001\": other machi": {"serve", "-id", "1", "-dir", t.TempDir(), "-http", "0.0.0.0:8001"},
		"-http \":8001\": other machines":     {"serve", "-id", "1", "-dir", t.TempDir(), "-http", ":8001"},
		"complete the request within 1ns":     {"get", "-timeout", "1ns", "a"},
		"get: the key is empty":               {"get", ""},
		"put: the key is empty":               {"put", "", "a"},
	} {
		if err := run(t.Context(), args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("kv %q: %v, want an error that says %s", args, err, want)
		}
	}
}
