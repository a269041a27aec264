package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

// token admits operators. The nodes and command millrace find it in the environment.
const token = "the token of these tests"

func TestMain(m *testing.M) {
	os.Setenv("MILLRACE_TOKEN", token)
	testenv.Prepare()
	loadTime = 100 * time.Millisecond
	m.Run()
}

func TestTokenAsSavedInAFile(t *testing.T) {
	for _, saved := range []string{token + "\r\n", "\n " + token, "\ufeff" + token} {
		if t.Setenv("MILLRACE_TOKEN", saved); credential() != "Bearer "+token {
			t.Errorf("%q gives %q", saved, credential())
		}
	}
}

// basePort returns the port before eight free ones. No process may start while they are probed: it
// would briefly inherit the sockets, and a host could then not listen there.
func basePort(t *testing.T) int {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return loopback.Ports(t, 8) - 1
}

// terminal is where somebody has started a host.
type terminal struct {
	t       *testing.T
	host    int
	in      io.Writer
	answers *bufio.Reader
	stop    func() // ends the host, and waits for that
}

// start starts hosts, which end with the test. Host N uses port+N and port+4+N.
func start(t *testing.T, dir string, port int, ids ...int) (all []*terminal) {
	for _, id := range ids {
		in, lines := io.Pipe()
		said, out := io.Pipe()
		var running sync.WaitGroup
		running.Go(func() {
			if err := run(t.Context(), engine.NodeID(id), port, port+4, dir, in, out); err != nil {
				t.Errorf("host %d: %v", id, err)
			}
			out.Close()
		})
		stop := sync.OnceFunc(func() {
			lines.Close()
			go io.Copy(io.Discard, said)
			running.Wait()
		})
		t.Cleanup(stop)
		all = append(all, &terminal{t, id, lines, bufio.NewReader(said), stop})
	}
	for _, at := range all {
		at.expect(fmt.Sprintf("host %d is ready; type key=value, key, load, busy or move", at.host))
	}
	return all
}

func (at *terminal) answer() string {
	at.t.Helper()
	line, err := at.answers.ReadString('\n')
	if err != nil {
		at.t.Fatalf("host %d: %v", at.host, err)
	}
	return strings.TrimSuffix(line, "\n")
}

func (at *terminal) ask(line string) string {
	at.t.Helper()
	fmt.Fprintln(at.in, line)
	return at.answer()
}

func (at *terminal) expect(want string) {
	at.t.Helper()
	if got := at.answer(); got != want {
		at.t.Fatalf("host %d says %q, want %q", at.host, got, want)
	}
}

// Values written through one host are read through the others, whichever shard has them.
func TestShards(t *testing.T) {
	t.Parallel()
	hosts := start(t, t.TempDir(), basePort(t), 1, 2, 3)
	for key := range 12 {
		want := fmt.Sprintf("key%d=%d", key, key*key)
		fmt.Fprintln(hosts[key%3].in, want)
		for i := range hosts { // first the one that writes, which answers when it has done so
			at := hosts[(key+i)%3]
			if got := at.ask(fmt.Sprintf("key%d", key)); got != want {
				t.Errorf("host %d says %q, want %q", at.host, got, want)
			}
		}
	}
}

// Two hosts start without their data while the third, which has it, is down.
func TestEmptyHostsWait(t *testing.T) {
	t.Parallel()
	port, dir := basePort(t), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second) // enough for an election
	defer cancel()
	var running sync.WaitGroup
	for _, id := range []engine.NodeID{2, 3} {
		running.Go(func() {
			var said strings.Builder
			if err := run(ctx, id, port, port+4, dir, strings.NewReader("colour\n"), &said); err != nil || said.Len() > 0 {
				t.Errorf("host %d says %q and ends with %v, want that it waits for host 1", id, &said, err)
			}
		})
	}
	running.Wait()
}

// askLeader returns the answer of shard 2's leader to an order. The others say that they can't.
func askLeader(hosts []*terminal, order string) string {
	for i := 0; ; i++ {
		said := hosts[i%len(hosts)].ask(order)
		if said != "this host does not have shard 2" && !strings.Contains(said, "is not the leader") {
			return said
		}
	}
}

// move moves shard 2.
func move(t *testing.T, hosts []*terminal, from, to int) {
	t.Helper()
	said := askLeader(hosts, fmt.Sprintf("move 2 %d %d", from, to))
	if said != fmt.Sprintf("shard 2 has moved from host %d to host %d", from, to) {
		t.Fatal(said)
	}
}

// A shard moves from one host to another and back while somebody writes to it, and nothing is lost.
func TestMove(t *testing.T) {
	t.Parallel()
	const shard = 2
	dir, port := t.TempDir(), basePort(t)
	hosts := start(t, dir, port, 1, 2, 3)
	spare := start(t, dir, port, 4)[0]

	begun, stop := make(chan bool), make(chan bool)
	var written []string
	var writing sync.WaitGroup
	writing.Go(func() {
		for n := 0; ; n++ {
			key := fmt.Sprint("key", n)
			if number(key) != shard {
				continue
			}
			fmt.Fprintf(hosts[0].in, "%s=%d\n", key, n)
			if written = append(written, fmt.Sprintf("%s=%d", key, n)); len(written) == 100 {
				close(begun)
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	})
	<-begun
	busiest := hosts[1].ask("busy")
	if !strings.HasPrefix(busiest, fmt.Sprintf("shard %d, led by host ", shard)) {
		t.Errorf("the busiest is %q, want shard %d", busiest, shard)
	}
	for range shards - 1 {
		hosts[1].answer()
	}

	move(t, append(hosts, spare), 3, 4)
	for said := ""; said != "key3 is in shard 2, which this host does not have"; {
		if said = hosts[2].ask("key3"); strings.Contains(said, "=") { // until it has heard that it was removed, it says something else
			t.Fatalf("the old host says %q", said)
		}
	}
	move(t, append(hosts, spare), 4, 3)
	close(stop)
	writing.Wait()
	hosts[0].ask("key3") // answered when all writes are done
	for _, want := range written {
		key, _, _ := strings.Cut(want, "=")
		if got := hosts[2].ask(key); got != want {
			t.Fatalf("the host to which the shard has returned says %q, want %q", got, want)
		}
	}

	r, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port+4+4))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	page, err := io.ReadAll(r.Body)
	if err != nil || !strings.Contains(string(page), `group="2"`) {
		t.Errorf("%v, no group 2 in\n%s", err, page)
	}
}

// Hosts 1 to 3 have Config.Join, with which they join each group that they open.
func TestMovedShardStaysAway(t *testing.T) {
	t.Parallel()
	const away = "key3 is in shard 2, which this host does not have"
	dir, port := t.TempDir(), basePort(t)
	hosts := start(t, dir, port, 1, 2, 3, 4)
	fmt.Fprintln(hosts[0].in, "key3=3")
	hosts[0].ask("key3") // answered when the write is done
	for _, order := range []string{"move 2 3 3", "move 2 4 3"} {
		if said := askLeader(hosts, order); !strings.Contains(said, "want one that has shard 2, and another") {
			t.Errorf("%s: %q", order, said)
		}
	}
	move(t, hosts, 3, 4)
	for said := ""; said != away; { // until it has heard that it was removed
		said = hosts[2].ask("key3")
	}
	staysAway := func(when string) {
		t.Helper()
		// No event shows that a host does not ask to join.
		for end := time.Now().Add(time.Second); time.Now().Before(end); {
			if said := hosts[2].ask("key3"); said != away {
				t.Fatalf("%s, the old host says %q", when, said)
			}
		}
	}
	staysAway("after the move")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, fmt.Sprintf("http://127.0.0.1:%d/shards/2", port+4+3), nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	if answer.Body.Close(); answer.StatusCode != http.StatusUnauthorized {
		t.Errorf("an invitation without the token gets %s", answer.Status)
	}
	hosts[2].stop()
	hosts[2] = start(t, dir, port, 3)[0]
	staysAway("after a restart")

	// The move waits for a host that is down, and invites it once it runs.
	hosts[2].stop()
	up := []*terminal{hosts[0], hosts[1], hosts[3]}
	moved := make(chan string, 1)
	go func() { moved <- askLeader(up, "move 2 4 3") }()
	select {
	case said := <-moved:
		t.Fatalf("while the new host is down, the leader says %q", said)
	case <-time.After(time.Second):
	}
	hosts[2] = start(t, dir, port, 3)[0]
	if said := <-moved; said != "shard 2 has moved from host 4 to host 3" {
		t.Fatal(said)
	}
	if said := hosts[2].ask("key3"); said != "key3=3" {
		t.Errorf("the host to which the shard has returned says %q", said)
	}
}

// A key that names a shard was stored by its hash. It is found before and after that shard is
// created.
func TestKeyStoredBeforeItNamedAShard(t *testing.T) {
	t.Parallel()
	const key = "@5/name"
	ctx, self := t.Context(), engine.Node{ID: 1, Address: fmt.Sprint("127.0.0.1:", basePort(t)+1)}
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "shards", Dir: t.TempDir(), Listen: self.Address}})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(err)
	defer host.Close()
	s := &store{host: host}
	create := func(group engine.GroupID, write string) {
		check(s.join(ctx, group))
		raft, _ := host.Group(group)
		check(raft.Initialize(ctx, engine.NewMembership(self)))
		_, err := raft.WaitLeader(ctx)
		check(err)
		_, err = raft.Propose(ctx, []byte(write))
		check(err)
	}
	expect := func(want string) {
		t.Helper()
		if got, err := s.get(ctx, key); got != want {
			t.Errorf("%q (%v), want %q", got, err, want)
		}
	}
	create(hashed(key), key+"=old")
	expect("old")
	check(s.set(ctx, key, "changed"))
	create(5, "@5/other=1")
	expect("changed")
	_, err = s.member(5).raft.Propose(ctx, []byte(key+"=newer"))
	check(err)
	expect("newer")
}
