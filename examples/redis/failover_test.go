package main

import (
	"bufio"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/tidwall/redcon"

	"github.com/millrace/millrace/internal/loopback"
)

// TestLinearizable kills the nodes one after the other while clients use all of them, and checks
// that everything they saw has an order in which it could have happened on a single server.
func TestLinearizable(t *testing.T) {
	nodes := startProcesses(t, 3, 2)
	h := &history{begin: time.Now(), nodes: nodes}
	for id := range 6 {
		h.clients.Go(func() { h.use(id) })
	}
	rounds := 3
	if testing.Short() {
		rounds = 1
	}
	for i := range rounds {
		h.await(nodes[i])
		nodes[i].kill()
		h.await(nodes[(i+1)%3])
		h.await(nodes[(i+2)%3])
		nodes[i].start()
		h.await(nodes[i])
	}
	h.over.Store(true)
	h.clients.Wait()
	t.Logf("%d commands, %d without a known outcome, %d refused", len(h.operations), h.unknown, h.refused)
	if h.refused > len(h.operations) {
		t.Error("most commands failed")
	}
	if result := porcupine.CheckOperationsTimeout(model.ToModel(), h.operations, time.Minute); result != porcupine.Ok {
		t.Errorf("the answers are %s, want them linearizable", result)
	}
}

// operating is a node in a process of its own.
type operating struct {
	t       testing.TB
	flags   []string
	address string
	process *exec.Cmd
}

func startProcesses(t testing.TB, n, groups int) (all []*operating) {
	t.Helper()
	var members []string
	for id := 1; id <= n; id++ {
		members = append(members, fmt.Sprintf("%d=%s", id, loopback.Address(t)))
	}
	dir := t.TempDir()
	for id := 1; id <= n; id++ {
		o := &operating{t: t, address: loopback.Address(t)}
		o.flags = []string{"node", "-id", strconv.Itoa(id), "-nodes", strings.Join(members, ","), "-listen", o.address, "-admin", loopback.Address(t), "-dir", dir,
			"-groups", strconv.Itoa(groups)}
		o.start()
		t.Cleanup(o.kill)
		all = append(all, o)
	}
	return all
}

func (o *operating) start() {
	o.t.Helper()
	o.process = exec.Command(os.Args[0], o.flags...)
	o.process.Stderr = os.Stderr
	out, err := o.process.StdoutPipe()
	if err == nil {
		err = o.process.Start()
	}
	if err != nil {
		o.t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); !strings.Contains(line, "clients at "+o.address) {
		o.t.Fatalf("a node says %q: %v", line, err)
	}
}

func (o *operating) kill() {
	_ = o.process.Process.Kill()
	_ = o.process.Wait()
}

// history is what clients asked, and what they were told.
type history struct {
	begin   time.Time
	nodes   []*operating
	clients sync.WaitGroup
	over    atomic.Bool

	mu               sync.Mutex
	operations       []porcupine.Operation
	unknown, refused int
}

type question struct{ key, command string }

// await returns when a node has answered some writes, so that the other clients get answers, too.
func (h *history) await(o *operating) {
	for answered := 0; answered < 50; {
		if answer, _ := askOnce(o.address, "set awaited x"); answer == "+OK" {
			answered++
		}
	}
}

func askOnce(address, command string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return askOn(conn, command)
}

// askOn sends a command and returns the line of its answer, or the text of a string.
func askOn(conn net.Conn, command string) (string, error) {
	if _, err := conn.Write(appendCommand(nil, strings.Fields(command)...)); err != nil {
		return "", err
	}
	buffer := make([]byte, 4096)
	for n := 0; ; {
		read, err := conn.Read(buffer[n:])
		n += read
		if size, answer := redcon.ReadNextRESP(buffer[:n]); size > 0 {
			if answer.Type == redcon.Bulk {
				return answer.String(), nil
			}
			return strings.TrimSpace(string(answer.Raw)), nil
		}
		if err != nil {
			return "", err
		}
	}
}

var errNotAsked = errors.New("no node was asked")

// use asks random questions until the test is over. Each connection lasts until it fails, for
// example because its node was killed.
func (h *history) use(client int) {
	var conn net.Conn
	defer func() {
		if conn != nil {
			conn.Close()
		}
	}()
	for n := 0; !h.over.Load(); n++ {
		q := question{fmt.Sprint("key", n/50, "-", rand.IntN(3)), "incr"} // new keys, so that the histories of most are short
		switch rand.IntN(4) {
		case 0:
			q.command = "get"
		case 1:
			q.command = "set"
		}
		o := porcupine.Operation{ClientId: client, Input: q, Call: int64(time.Since(h.begin))}
		answer, err := "", errNotAsked
		if conn == nil {
			conn, _ = net.Dial("tcp", h.nodes[rand.IntN(len(h.nodes))].address)
		}
		if conn != nil {
			text := q.command + " " + q.key
			if q.command == "set" {
				text += " 100 px " + strconv.Itoa(1+rand.IntN(20))
			}
			if answer, err = askOn(conn, text); err != nil {
				conn.Close()
				conn = nil
			}
		}
		o.Output, o.Return = answer, int64(time.Since(h.begin))
		h.add(o, q, answer, err)
	}
}

func (h *history) add(o porcupine.Operation, q question, answer string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case errors.Is(err, errNotAsked) || strings.HasPrefix(answer, "-TRYAGAIN"):
		h.refused++
		return
	case err != nil || strings.HasPrefix(answer, "-UNKNOWN"):
		h.unknown++
		if q.command == "get" {
			return
		}
		o.Output, o.Return = nil, math.MaxInt64 // it may take effect at any time, or never
	}
	h.operations = append(h.operations, o)
}

// register is the model's state of a key: a number that is 0 if there is none, and may expire at
// any time if it has a deadline.
type register struct {
	value   int
	expires bool
}

var model = porcupine.NondeterministicModel{
	Partition: func(all []porcupine.Operation) (parts [][]porcupine.Operation) {
		byKey := map[string][]porcupine.Operation{}
		for _, o := range all {
			key := o.Input.(question).key
			byKey[key] = append(byKey[key], o)
		}
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() []any { return []any{register{}} },
	Step: func(state, input, output any) (next []any) {
		possible := []register{state.(register)}
		if possible[0].expires {
			possible = append(possible, register{})
		}
		for _, r := range possible {
			want := ""
			switch input.(question).command {
			case "get":
				if r.value > 0 {
					want = strconv.Itoa(r.value)
				}
			case "set":
				r, want = register{100, true}, "+OK"
			case "incr":
				r.value++
				want = fmt.Sprint(":", r.value)
			}
			if output == nil || output == want {
				next = append(next, r)
			}
		}
		return next
	},
}
