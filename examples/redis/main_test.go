package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/loopback"
)

// token admits operators. The nodes and command millrace find it in the environment.
const token = "the token of these tests"

// TestMain runs the tests, or a node if a test has started this program again for that.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "node" {
		os.Args = append(os.Args[:1], os.Args[2:]...)
		main()
		return
	}
	os.Setenv("MILLRACE_TOKEN", token)
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

// TestReadme: it lists all commands.
func TestReadme(t *testing.T) {
	text, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(commands)), slices.Collect(maps.Keys(control))) {
		if !strings.Contains(string(text), "`"+strings.ToUpper(name)) {
			t.Errorf("%s is missing", strings.ToUpper(name))
		}
	}
}

// process is a node that a test can stop and start again.
type process struct {
	t *testing.T
	settings
	node *node
	stop func()
}

// start starts a cluster of n nodes, which end with the test.
func start(t *testing.T, n, groups int) (all []*process) {
	t.Helper()
	var members []string
	for id := 1; id <= n; id++ {
		members = append(members, fmt.Sprintf("%d=%s", id, loopback.Address(t)))
	}
	dir := t.TempDir()
	for id := 1; id <= n; id++ {
		p := &process{t: t, settings: settings{id: uint64(id), nodes: strings.Join(members, ","), cluster: "redis", listen: loopback.Address(t),
			admin: loopback.Address(t), dir: dir, groups: groups, timeout: time.Minute}}
		p.start()
		t.Cleanup(func() { p.stop() })
		all = append(all, p)
	}
	return all
}

func (p *process) start() {
	p.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	node, err := open(ctx, p.settings)
	if err != nil {
		cancel()
		p.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- node.run() }()
	p.node = node
	p.stop = func() {
		cancel()
		if err := <-ended; err != nil {
			p.t.Errorf("node %d ends with %v", p.id, err)
		}
		p.stop = func() {}
	}
}

// connection speaks Redis's protocol.
type connection struct {
	t *testing.T
	net.Conn
	answers *bufio.Reader
}

func dial(t *testing.T, network, address string) *connection {
	t.Helper()
	conn, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &connection{t, conn, bufio.NewReader(conn)}
}

// send sends commands without waiting for answers.
func (c *connection) send(commands ...[]string) {
	c.t.Helper()
	var out []byte
	for _, args := range commands {
		out = appendCommand(out, args...)
	}
	if _, err := c.Write(out); err != nil {
		c.t.Fatal(err)
	}
}

// ask sends one command, whose words are separated by spaces, and returns its answer as text.
func (c *connection) ask(command string) string {
	c.t.Helper()
	c.send(strings.Fields(command))
	return fmt.Sprint(c.read())
}

// expect does that and compares the answer.
func (c *connection) expect(command, want string) {
	c.t.Helper()
	if got := c.ask(command); got != want {
		c.t.Errorf("%s answers %s, want %s", command, got, want)
	}
}

// read returns the next answer: its line without \r\n, the text of a string in quotes, or the
// elements of a list after the line.
func (c *connection) read() any {
	c.t.Helper()
	line, err := c.answers.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, err := strconv.Atoi(line[1:])
	switch {
	case strings.ContainsAny(line[:1], "*~%$") && err != nil:
		c.t.Fatalf("the answer begins with %q", line)
	case line[0] == '$' && n >= 0:
		text := make([]byte, n+2)
		if _, err := io.ReadFull(c.answers, text); err != nil {
			c.t.Fatal(err)
		}
		return strconv.Quote(string(text[:n]))
	case line[0] == '%':
		n *= 2
		fallthrough
	case line[0] == '*' || line[0] == '~':
		list := []any{line}
		for range n {
			list = append(list, c.read())
		}
		return list
	}
	return line
}
