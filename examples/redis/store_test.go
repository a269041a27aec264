package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
)

// TestStoreConforms runs the cases that every state machine should pass, with random commands.
func TestStoreConforms(t *testing.T) {
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(testing.TB) storagetest.MachinePlace {
			return storagetest.MachinePlace{Open: func() (engine.StateMachine, error) { return newStore(0, 1), nil }}
		},
		Command: func(i int) []byte {
			g := generator{Rand: rand.New(rand.NewPCG(uint64(i), 0))}
			r := request{now: int64(i) * 1000, seed: uint64(i)}
			for len(r.calls) < 20 {
				args := g.command()
				if c := commands[args[0]]; c != nil && accepts(c.arity, len(args)) && args[0] != "flushall" && args[0] != "flushdb" {
					r.calls = append(r.calls, args)
				}
			}
			r.calls = append(r.calls, []string{"incr", "counter"}) // changes the state each time
			return r.encode()
		},
		State: func(m engine.StateMachine) (string, error) {
			s := m.(*store)
			var text bytes.Buffer
			err := (&captured{s.clock, s.changes, s.keys.entries}).write(&text)
			return fmt.Sprint(text.String(), s.expires.Items()), err
		},
	})
}

// TestExpiry: a key lives until the log's time has passed its deadline, whatever the clock of the
// node says that is asked.
func TestExpiry(t *testing.T) {
	s := newStore(0, 1)
	apply := func(now int64, calls ...string) string {
		var r request
		for _, call := range calls {
			r.calls = append(r.calls, strings.Fields(call))
		}
		results := make([]engine.Result, 1)
		if err := s.Apply([]engine.Entry{{Data: r.encode(), Time: time.UnixMilli(now)}}, results); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%q", splitAnswers(results[0].Data))
	}
	read := func(now int64) (string, bool) {
		answers, decided, err := s.read(&request{now: now, calls: [][]string{{"exists", "k"}}})
		if err != nil {
			t.Fatal(err)
		}
		return string(splitAnswers(answers)[0]), decided
	}
	apply(1000, "psetex k 100 v")
	if got, decided := read(1099); got != ":1\r\n" || !decided {
		t.Errorf("before its deadline, exists k answers %q, decided %v", got, decided)
	}
	if _, decided := read(1100); decided {
		t.Error("a node whose clock has passed the deadline answers without the log")
	}
	if got := apply(1100, "exists k"); got != `[":0\r\n"]` {
		t.Errorf("through the log, exists k answers %s", got)
	}
	if got, decided := read(1); got != ":0\r\n" || !decided {
		t.Errorf("on a node with a slow clock, exists k then answers %q, decided %v", got, decided)
	}
	if s.keys.Len() != 0 {
		t.Error("the expired key still takes up memory")
	}
}

// TestEntriesOfEarlierVersions have no time but that of their request, which a request without
// commands corrects.
func TestEntriesOfEarlierVersions(t *testing.T) {
	s := newStore(0, 1)
	for _, step := range []struct {
		request
		at, want int64 // the entry's own time, or 0, and that of the store
	}{
		{request{now: 1000}, 0, 1000}, {request{now: 900}, 0, 1000},
		{request{now: 3600_000, calls: [][]string{{"ping"}}}, 0, 3600_000}, {request{now: 2000, calls: [][]string{{"ping"}}}, 0, 3600_000},
		{request{now: 2000}, 0, 2000}, {request{now: 9000}, 3000, 3000},
	} {
		e := engine.Entry{Data: step.encode()}
		if step.at > 0 {
			e.Time = time.UnixMilli(step.at)
		}
		if err := s.Apply([]engine.Entry{e}, make([]engine.Result, 1)); err != nil || s.clock != step.want {
			t.Errorf("after a request of %d: %d, %v, want %d", step.now, s.clock, err, step.want)
		}
	}
}

// TestExpiredKeysAreRemoved although no client asks for them.
func TestExpiredKeysAreRemoved(t *testing.T) {
	node := start(t, 1, 0)[0]
	c := dial(t, "tcp", node.listen)
	c.ask("set k v px 1")
	for keys := 1; keys > 0; keys, _ = node.node.groups[0].store.size() {
		c.ask("ping") // until the next tick
	}
}

// TestScanFindsAll: every key that exists all the time is found, although others come and go
// between the calls.
func TestScanFindsAll(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var all table[int]
		for i := range 100 {
			all.put(fmt.Sprint("stays", i), 0)
			all.put(fmt.Sprint("goes", i), 0)
		}
		found := map[string]bool{}
		for cursor := uint64(0); ; {
			cursor = all.scan(cursor, 7, func(key string, _ int) { found[key] = true })
			if cursor == 0 {
				break
			}
			for range 10 {
				all.delete(fmt.Sprint("goes", random.IntN(100)))
				all.put(fmt.Sprint("comes", random.IntN(100)), 0)
				all.put(fmt.Sprint("stays", random.IntN(100)), 1)
			}
		}
		for i := range 100 {
			if key := fmt.Sprint("stays", i); !found[key] {
				t.Fatalf("seed %d: %s was not found", seed, key)
			}
		}
	}
}

// TestSlots: keys have the slots that Redis Cluster's specification gives them.
func TestSlots(t *testing.T) {
	for key, want := range map[string]int{"123456789": 0x31C3, "foo{hash_tag}": slotOf("hash_tag"), "{}a": slotOf("{}a"), "a{}{b}": slotOf("a{}{b}"), "": 0} {
		if got := slotOf(key); got != want {
			t.Errorf("%q has slot %d, want %d", key, got, want)
		}
	}
	if slotOf("{a}b") != slotOf("a") || slotOf("x{}{a}") == slotOf("a") || slotOf("{a") == slotOf("a") {
		t.Error("tags are not read as in Redis Cluster")
	}
}

// TestEntriesOfOthers: an entry that this program can't read stops the node with an error.
func TestEntriesOfOthers(t *testing.T) {
	later, cut, negative := request{complete: true, calls: [][]string{{"pfadd", "k", "a"}}}, request{calls: [][]string{{"get"}}}, request{calls: [][]string{{"exec", "-1"}}}
	for _, data := range [][]byte{nil, []byte("x"), []byte("*1\r\n"), appendCommand(nil, "a", "b", "c"), appendCommand(nil, "1", "1", "true", "x"), appendCommand(nil, "get", "k"), later.encode(),
		cut.encode(), negative.encode(), []byte("*0\r\n")} {
		if err := newStore(0, 1).Apply([]engine.Entry{{Data: data}}, make([]engine.Result, 1)); err == nil {
			t.Errorf("%q is applied", data)
		}
	}
}

// TestCutSnapshot: a state that lacks its end is refused.
func TestCutSnapshot(t *testing.T) {
	s := newStore(0, 1)
	s.put("k", &item{value: "v"})
	source, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	var state bytes.Buffer
	if _, err := source.WriteTo(&state); err != nil {
		t.Fatal(err)
	}
	for size := range state.Len() {
		if err := newStore(0, 1).Restore(bytes.NewReader(state.Bytes()[:size])); err == nil {
			t.Errorf("the first %d of %d bytes are accepted", size, state.Len())
		}
	}
	if err := newStore(0, 1).Restore(&state); err != nil {
		t.Error(err)
	}
}

// TestCompleteRequest: large answers don't keep a write from being executed, except in entries of
// version 0.3, whose nodes skip it.
func TestCompleteRequest(t *testing.T) {
	value := strings.Repeat("x", 8<<20)
	for _, c := range []struct {
		complete         bool
		kept, set, there string
	}{
		{true, "-" + answerLeftOut, "+OK", "[:1 :1 :0]"},
		{false, "-" + notExecuted, "-" + notExecuted, "[:0 :0 :1]"},
	} {
		s := newStore(0, 1)
		var answers [][]byte
		for _, calls := range [][][]string{
			{{"rpush", "l", value}, {"set", "a", value}, {"set", "b", value}, {"set", "c", value}},
			{{transaction, "7"}, {"getdel", "a"}, {"getdel", "b"}, {"lmove", "l", "m", "left", "left"}, {"set", "moved", "yes"}, {"getex", "c"},
				{"set", "c", "x", "nx", "get"}, {"getdel", "c"}},
			{{"exists", "m"}, {"exists", "moved"}, {"exists", "c"}},
		} {
			results, r := make([]engine.Result, 1), request{complete: c.complete, calls: calls}
			if err := s.Apply([]engine.Entry{{Data: r.encode()}}, results); err != nil {
				t.Fatal(err)
			}
			if answers = splitAnswers(results[0].Data); calls[0][0] == transaction {
				want := strings.Repeat("$8388608\r\n"+value+"\r\n", 2) + c.kept + "\r\n" + c.set + "\r\n" + strings.Repeat(c.kept+"\r\n", 2)
				if got := string(answers[0]); !strings.HasPrefix(got, "*7\r\n"+want) {
					t.Errorf("complete %v: EXEC returns %d bytes, and not what was expected", c.complete, len(got))
				}
			}
		}
		if got := strings.ReplaceAll(fmt.Sprintf("%s", answers), "\r\n", ""); got != c.there {
			t.Errorf("complete %v: afterwards, m, moved and c exist as %s, want %s", c.complete, got, c.there)
		}
	}
}

// TestLargeAnswers: a short command can't fill the memory of the nodes, and a write whose answer
// has no room is not executed.
func TestLargeAnswers(t *testing.T) {
	s := newStore(0, 1)
	value, many := strings.Repeat("x", 1<<20), slices.Repeat([]string{"k"}, 1000)
	r := request{calls: [][]string{
		{"set", "k", value}, append([]string{"mget"}, many...), {"sadd", "s", value}, {"srandmember", "s", "-1000"}, {"lpush", "l", value}, {"lrange", "l", "0", "-1"},
	}}
	for range 20 {
		r.calls = append(r.calls, []string{"getset", "k", value})
	}
	r.calls = append(r.calls, []string{"lpop", "l"})
	results := make([]engine.Result, 1)
	if err := s.Apply([]engine.Entry{{Data: r.encode()}}, results); err != nil {
		t.Fatal(err)
	}
	refused := "-" + answersTooLarge + "\r\n"
	answers := splitAnswers(results[0].Data)
	for i, want := range []string{"+OK\r\n", refused, ":1\r\n", refused, ":1\r\n", "*1\r\n$1048576\r\n" + value + "\r\n"} {
		if string(answers[i]) != want {
			t.Errorf("%.20q answers %.200q, want %.200q", r.calls[i], answers[i], want)
		}
	}
	if got := string(answers[len(answers)-1]); got != "-"+notExecuted+"\r\n" || len(results[0].Data) > commandBytesMax {
		t.Errorf("the last of %d bytes of answers is %.200q, want %q", len(results[0].Data), got, notExecuted)
	}
	if s.keys.Len() != 3 {
		t.Error("the refused command has taken effect")
	}
}

func TestPatternsMatchBytes(t *testing.T) {
	for _, c := range []struct {
		pattern, text string
		want          bool
	}{
		{"caf[\xe8\xe9]", "caf\xe9", true},
		{"caf[\x80-\xe8]", "caf\xe9", false},
		{"*\xff", "a/\xff", true},
		{"??", "\xc3\xa9", true},
		{"?", "\xc3\xa9", false},
		{"é*", "été", true},
	} {
		if got := matches(c.pattern, c.text); got != c.want {
			t.Errorf("%q matches %q: %v, want %v", c.pattern, c.text, got, c.want)
		}
	}
}
