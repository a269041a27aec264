package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
)

// TestGroups: commands with keys of several groups work if their answers can be joined, and are
// refused otherwise.
func TestGroups(t *testing.T) {
	c := dial(t, "tcp", start(t, 1, 4)[0].listen)
	c.expect("mset a 1 b 2 c 3", "+OK")
	c.expect("mget a b x c", `[*4 "1" "2" $-1 "3"]`)
	c.expect("exists a b c x a", ":4")
	c.expect("dbsize", ":3")
	c.expect("del a b x", ":2")
	c.expect("keys *", `[*1 "c"]`)
	c.expect("randomkey", `"c"`)
	c.expect("mset a 1 b", "-ERR wrong number of arguments for 'mset' command")
	c.expect("msetnx a 1 b 2", "-"+crossSlot)
	c.expect("rename a b", "-"+crossSlot)
	c.expect("watch a b", "-"+crossSlot)
	c.expect("msetnx {u}a 1 {u}b 2", ":1")
	c.expect("scan 99999999999999999", "-ERR invalid cursor")
	c.expect("multi", "+OK")
	c.expect("dbsize", "+QUEUED")
	c.expect("exec", "-"+crossSlot)
	c.expect("flushall", "+OK")
	c.expect("dbsize", ":0")
}

// TestHalfDone: a command on several groups says that nothing has changed only if that is true for
// all of them.
func TestHalfDone(t *testing.T) {
	node := start(t, 1, 2)[0]
	c := dial(t, "tcp", node.listen)
	c.expect("mset a 1 b 1", "+OK")
	failing, _ := (&client{node: node.node}).groupOf([]string{"a"})
	if err := node.node.groups[failing].raft.Close(); err != nil {
		t.Fatal(err)
	}
	if answer := c.ask("set a 2"); !strings.HasPrefix(answer, "-"+tryAgain) {
		t.Errorf("a write to a group that does not run answers %s", answer)
	}
	if answer := c.ask("mset a 2 b 2"); !strings.HasPrefix(answer, "-UNKNOWN only a part of the command may have taken effect: ") {
		t.Errorf("a write to that group and another one answers %s", answer)
	}
	c.expect("get b", `"2"`)
	if answer := c.ask("mget a b"); !strings.HasPrefix(answer, "-"+tryAgain) {
		t.Errorf("a read from both answers %s", answer)
	}
}

// TestAnyNode: a value written through one node is read through all others, and a key that expires
// does so for all.
func TestAnyNode(t *testing.T) {
	var all []*connection
	for _, p := range start(t, 3, 4) {
		all = append(all, dial(t, "tcp", p.listen))
	}
	for i := range 30 {
		all[i%3].expect(fmt.Sprintf("set key%d %d", i, i), "+OK")
		all[(i+1)%3].expect(fmt.Sprintf("get key%d", i), fmt.Sprintf(`"%d"`, i))
	}
	all[0].expect("set k v px 1", "+OK")
	for all[1].ask("get k") != "$-1" { // soon
	}
	all[2].expect("get k", "$-1")
}

// TestRestart: the keys are there again after all nodes have stopped. The data says how many groups
// there are.
func TestRestart(t *testing.T) {
	nodes := start(t, 3, 2)
	dial(t, "tcp", nodes[0].listen).expect("rpush l a b c", ":3")
	for _, p := range nodes {
		p.stop()
	}
	for _, p := range nodes {
		p.groups = 0
		p.start()
	}
	dial(t, "tcp", nodes[1].listen).expect("lrange l 0 -1", `[*3 "a" "b" "c"]`)
}

// TestLostDisk: command millrace replaces a node that has lost its data by a new one at the same
// address.
func TestLostDisk(t *testing.T) {
	nodes, millrace := start(t, 3, 2), tool(t)
	c := dial(t, "tcp", nodes[0].listen)
	for i := range 20 {
		c.expect(fmt.Sprintf("set key%d %d", i, i), "+OK")
	}
	lost := nodes[2]
	lost.stop()
	fresh := &process{t: t, settings: lost.settings}
	fresh.id, fresh.nodes, fresh.dir, fresh.join = 4, "4="+addressOf(lost), t.TempDir(), true
	fresh.start()
	t.Cleanup(func() { fresh.stop() })
	millrace("replace", "3", fresh.nodes, "--group", "all", "--at", nodes[0].admin+","+nodes[1].admin)
	nodes[0].stop() // the others need the new node
	c = dial(t, "tcp", fresh.listen)
	for i := range 20 {
		c.expect(fmt.Sprintf("append key%d x", i), fmt.Sprint(":", len(fmt.Sprint(i))+1))
	}
	fresh.stop()
	fresh.start() // with the same settings
	dial(t, "tcp", fresh.listen).expect("get key7", `"7x"`)
}

// TestEmptyNodesWait: two nodes start without their data while the third is down.
func TestEmptyNodesWait(t *testing.T) {
	nodes := start(t, 3, 0)
	dial(t, "tcp", nodes[0].listen).expect("set k v", "+OK")
	for _, p := range nodes {
		p.stop()
	}
	empty := t.TempDir()
	for _, p := range nodes[1:] {
		p.dir, p.timeout = empty, 3*time.Second // enough for an election
		p.start()
	}
	if got := dial(t, "tcp", nodes[1].listen).ask("exists k"); !strings.HasPrefix(got, "-TRYAGAIN") {
		t.Errorf("an empty node answers %s, want TRYAGAIN", got)
	}
	for _, p := range nodes[1:] {
		if members := p.node.groups[0].raft.Membership().Nodes; len(members) > 0 {
			t.Errorf("node %d has formed a cluster of %v", p.id, members)
		}
	}
}

// TestLostQuorum: the data of one node is enough for a new cluster, to which nodes can be added.
func TestLostQuorum(t *testing.T) {
	nodes, millrace := start(t, 3, 0), tool(t)
	dial(t, "tcp", nodes[0].listen).expect("set k v", "+OK")
	dial(t, "tcp", nodes[2].listen).expect("get k", `"v"`) // so node 3 has it
	for _, p := range nodes {
		p.stop()
	}
	left, dir := nodes[2], t.TempDir()
	for _, p := range nodes[:2] {
		if err := os.RemoveAll(p.data()); err != nil {
			t.Fatal(err)
		}
	}
	millrace("recover", left.dir+"/3", dir+"/3", "--cluster", "redis2", "--address", addressOf(left))
	for _, p := range nodes[1:] {
		p.dir, p.cluster, p.join = dir, "redis2", p != left
		p.start()
	}
	millrace("add", "2="+addressOf(nodes[1]), "--at", left.admin)
	dial(t, "tcp", nodes[1].listen).expect("get k", `"v"`)
}

// TestRecoverUnderWrongName: a node doesn't hide the keys of groups that the name of its cluster
// leaves out.
func TestRecoverUnderWrongName(t *testing.T) {
	node := start(t, 1, 4)[0]
	node.stop()
	s := node.settings
	s.dir, s.cluster, s.groups = t.TempDir(), "redis2", 0
	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: s.cluster, Dir: s.data(), Listen: addressOf(node)}}
	if err := engine.RecoverHost(cfg, engine.StoppedNode{Dir: node.data()}, addressOf(node)); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t.Context(), s); err == nil || !strings.Contains(err.Error(), "under a name that ends with -4-groups") {
		t.Errorf("four groups under a name for one: %v", err)
	}
}

func addressOf(p *process) string {
	p.t.Helper()
	_, address, err := parseNodes(p.nodes, p.id)
	if err != nil {
		p.t.Fatal(err)
	}
	return address
}

// tool returns a function that runs command millrace. go run links it once, and keeps it in its
// cache.
func tool(t *testing.T) func(args ...string) {
	return func(args ...string) {
		t.Helper()
		run := []string{"run", "-C", "../..", "./engine/millrace"}
		if out, err := exec.Command("go", append(run, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("millrace %q: %v, %s", args, err, out)
		}
	}
}

// TestHostileClients: web pages can make a browser send requests to this port, and anybody can send
// lengths that make no sense.
func TestHostileClients(t *testing.T) {
	address := start(t, 1, 0)[0].listen
	c := dial(t, "tcp", address)
	if _, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: localhost\r\n\r\nset a 1\r\n"); err != nil {
		t.Fatal(err)
	}
	if answer, _ := io.ReadAll(c); len(answer) > 0 {
		t.Errorf("a browser gets the answer %q", answer)
	}
	dial(t, "tcp", address).expect("get a", "$-1")

	for _, bytes := range []string{
		"*1\r\n$9223372036854775807\r\nx", "*9223372036854775807\r\n$4\r\n", "*99999999999999999999\r\n", "*2\r\n$4\r\necho\r\n$999999999\r\n", "*1\r\n$-5\r\n",
		"*1\r\n:4\r\n", "*1\r\n\r\n", "*" + strings.Repeat("1", 100), strings.Repeat("x", 2*lineBytesMax),
		"*20\r\n" + strings.Repeat("$1000000\r\n"+strings.Repeat("x", 1000000)+"\r\n", 20),
	} {
		c := dial(t, "tcp", address)
		go func() { _, _ = io.WriteString(c, "*1\r\n$4\r\nping\r\n"+bytes) }() // fails once the node closes the connection
		if answer := fmt.Sprint(c.read()); answer != "+PONG" {
			t.Errorf("before %.40q, a good command gets the answer %q", bytes, answer)
		}
		if answer := fmt.Sprint(c.read()); !strings.HasPrefix(answer, "-ERR Protocol error") {
			t.Errorf("%.40q gets the answer %q", bytes, answer)
		}
	}
}

// TestManyLargeCommands: what is sent together may be larger than an entry of the log, except for a
// transaction.
func TestManyLargeCommands(t *testing.T) {
	c := dial(t, "tcp", start(t, 1, 0)[0].listen)
	write := []string{"set", "k", strings.Repeat("x", commandBytesMax/8)}
	pipeline := slices.Repeat([][]string{write}, 12)
	c.send(pipeline...)
	for range pipeline {
		if answer := fmt.Sprint(c.read()); answer != "+OK" {
			t.Fatalf("a large SET in a pipeline gets the answer %.200s", answer)
		}
	}
	c.expect("multi", "+OK")
	c.send(pipeline...)
	for i := range pipeline {
		if got, want := fmt.Sprint(c.read()), map[bool]string{true: "+QUEUED", false: "-" + tooMuchHeld}[i < 7]; got != want {
			t.Errorf("large SET %d in a transaction gets the answer %s, want %s", i, got, want)
		}
	}
	c.expect("exec", "-EXECABORT Transaction discarded because of previous errors.")
	c.expect("strlen k", fmt.Sprint(":", commandBytesMax/8))
}

// TestPopMuch: a node returns what it has removed even if that is more than the leader can send to
// it.
func TestPopMuch(t *testing.T) {
	nodes := start(t, 3, 0)
	value := strings.Repeat("x", 1<<20)
	for i, p := range nodes { // one leads
		c := dial(t, "tcp", p.listen)
		c.send(append([]string{"rpush", "l"}, slices.Repeat([]string{value}, 10)...), append([]string{"rpush", "l"}, slices.Repeat([]string{value}, 10)...),
			[]string{"lpop", "l", "20"})
		c.read()
		c.read()
		if popped, _ := c.read().([]any); len(popped) != 21 || popped[20] != strconv.Quote(value) {
			t.Errorf("node %d returns %d of 20 values", i+1, len(popped)-1)
		}
		c.expect("llen l", ":0")
	}
}

// TestMoveMuch: a transaction takes effect as a whole, however much it returns.
func TestMoveMuch(t *testing.T) {
	nodes := start(t, 3, 0)
	value := strings.Repeat("x", 9<<20)
	for i, p := range nodes { // one leads
		c := dial(t, "tcp", p.listen)
		c.send([]string{"set", "a", value}, []string{"set", "b", value}, []string{"multi"}, []string{"getdel", "a"}, []string{"getdel", "b"},
			[]string{"set", "moved", "yes"}, []string{"exec"})
		for range 6 {
			c.read()
		}
		if answers, want := c.read(), fmt.Sprint([]any{"*3", strconv.Quote(value), strconv.Quote(value), "+OK"}); fmt.Sprint(answers) != want {
			t.Errorf("EXEC on node %d returns %.100v, want both values and OK", i+1, answers)
		}
		c.expect("del moved a b", ":1")
	}
}

// TestWriteBeforeRead: a client may write a long pipeline before it reads the first answer.
func TestWriteBeforeRead(t *testing.T) {
	c := dial(t, "tcp", start(t, 1, 0)[0].listen)
	value := strings.Repeat("x", 10_000)
	c.send(slices.Repeat([][]string{{"echo", value}}, 3000)...)
	for i := range 3000 {
		if got := c.read(); got != strconv.Quote(value) {
			t.Fatalf("answer %d is %.100v", i+1, got)
		}
	}
}

// TestStopWithDeafClient: a node stops although a client does not read its answers.
func TestStopWithDeafClient(t *testing.T) {
	node := start(t, 1, 0)[0]
	node.stop()
	node.timeout = time.Second
	node.start()
	c := dial(t, "tcp", node.listen)
	c.send([]string{"set", "k", strings.Repeat("x", commandBytesMax/2)})
	c.read()
	c.send(slices.Repeat([][]string{{"get", "k"}}, 20)...)
	if _, err := c.answers.Peek(1); err != nil { // the node is sending
		t.Fatal(err)
	}
	node.stop()
}

// TestBadFlags: each error names the flag, the value and what was expected.
func TestBadFlags(t *testing.T) {
	good := settings{id: 1, nodes: "1=127.0.0.1:0", listen: "127.0.0.1:0", admin: "127.0.0.1:0", dir: t.TempDir(), groups: 1, timeout: time.Second}
	for want, change := range map[string]func(*settings){
		"-cluster redis-4-groups, want the name without":   func(s *settings) { s.cluster, s.groups = "redis-4-groups", 0 },
		"-groups 257, want 1 to 256":                       func(s *settings) { s.groups = 257 },
		"-timeout 0s, want a duration above 0":             func(s *settings) { s.timeout = 0 },
		"-nodes: a list of nodes with ID 1 twice":          func(s *settings) { s.nodes += "," + s.nodes },
		`-nodes "192.0.2.1:1": other machines can reach`:   func(s *settings) { s.nodes = "1=192.0.2.1:1" },
		"-id 4, want one of -nodes 1=127.0.0.1:0":          func(s *settings) { s.id = 4 },
		`-nodes: a list of nodes with x, want ID=HOST`:     func(s *settings) { s.nodes = "x" },
		`-listen "0.0.0.0:0": other machines can reach it`: func(s *settings) { s.listen = "0.0.0.0:0" },
		`-admin "0.0.0.0:0": other machines can reach it`:  func(s *settings) { s.admin = "0.0.0.0:0" },
	} {
		s := good
		change(&s)
		if _, err := open(t.Context(), s); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("error %v, want %s", err, want)
		}
	}
}
