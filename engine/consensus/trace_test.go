package consensus

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/codec"
)

// TestTraces runs the files in testdata/traces and compares their output word for word. They
// contain scenarios that depend on the exact order of messages, writes and crashes, in a small
// language (trace_commands_test.go, trace_network_test.go). They are also the shortest way to see
// the protocol at work. The checker of the random runs checks every step. -rewrite updates the
// output; review the diff line by line.
func TestTraces(t *testing.T) {
	datadriven.Walk(t, "testdata/traces", func(t *testing.T, path string) {
		s := newTracePlayer(t)
		datadriven.RunTest(t, path, s.play)
	})
}

// tracePlayer runs one trace: a cluster in virtual time whose network and disks follow the file. By
// default packets arrive in order, and disks finish before the next command. Nodes campaign only on
// command, unless the file says otherwise, so that nothing depends on a random timeout.
type tracePlayer struct {
	c    *testCluster
	mode codec.VoteMode
	// defaults is the configuration of all nodes that have none in own.
	defaults Config
	own      map[codec.NodeID]Config
	rules    []networkRule
	held     []testPacket // by hold rules
	hidden   map[string]bool
	quiet    bool
	out      strings.Builder
	shown    Instant // time of the last printed line
}

func newTracePlayer(t *testing.T) *tracePlayer {
	s := &tracePlayer{
		c: newTestCluster(t, 1, 0), mode: several, defaults: testConfig(0),
		own: map[codec.NodeID]Config{}, hidden: map[string]bool{},
	}
	s.defaults.Switches.NoElections = true
	s.c.config = func(id codec.NodeID) Config {
		cfg, ok := s.own[id]
		if !ok {
			cfg = s.defaults
		}
		cfg.Node = id
		return cfg
	}
	s.c.trace = s.line
	s.c.network = s.network
	return s
}

// line prints an event, after the time if that has changed.
func (s *tracePlayer) line(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !s.hides(text) {
		s.say("%s", text)
	}
}

// say prints the result of a command, after the time if that has changed.
func (s *tracePlayer) say(format string, args ...any) {
	if s.quiet {
		return
	}
	if s.c.now != s.shown {
		s.shown = s.c.now
		fmt.Fprintf(&s.out, "at %v\n", time.Duration(s.c.now).Round(ms))
	}
	fmt.Fprintf(&s.out, format+"\n", args...)
}

func (s *tracePlayer) hides(text string) bool {
	for word := range strings.FieldsSeq(text) {
		if s.hidden[word] {
			return true
		}
	}
	return false
}

// play runs the commands of one paragraph, one per line, each with all its consequences.
func (s *tracePlayer) play(t *testing.T, td *datadriven.TestData) string {
	s.c.t = t
	s.out.Reset()
	for line := range strings.SplitSeq(td.FullCmd()+"\n"+td.Input, "\n") {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			s.command(td.Pos, line)
		}
	}
	return s.out.String()
}

// syntaxError describes a mistake in a trace file.
type syntaxError string

func mistake(format string, args ...any) { panic(syntaxError(fmt.Sprintf(format, args...))) }

func (s *tracePlayer) command(pos, line string) {
	s.c.t.Helper()
	defer func() {
		switch r := recover().(type) {
		case nil:
		case syntaxError:
			s.c.t.Fatalf("%s: %s: %s", pos, line, string(r))
		default:
			s.c.t.Logf("%s: %s\n%s", pos, line, s.out.String())
			panic(r)
		}
	}()
	rest, quiet := strings.CutPrefix(line, "quiet ")
	name, list, err := datadriven.ParseLine(rest)
	if err != nil {
		mistake("%v", err)
	}
	do := traceCommands[name]
	if do == nil {
		mistake("no such command")
	}
	s.quiet = quiet
	args := &arguments{list: list, used: make([]bool, len(list))}
	do(s, args)
	s.settle()
	s.quiet = false
	for i, used := range args.used {
		if !used {
			mistake("argument %s means nothing here", list[i])
		}
	}
}

func (s *tracePlayer) settle() {
	events := 0
	if s.c.run(0, func() bool { events++; return events > 50_000 }) {
		s.c.t.Fatalf("no end of messages at %v:\n%.3000s", time.Duration(s.c.now), s.out.String())
	}
}

// arguments are those of one command. An argument that the command does not use is a mistake.
type arguments struct {
	list []datadriven.CmdArg
	used []bool
}

// find returns the argument of a key and marks it as used. It prefers one with a value over an
// equal bare word.
func (a *arguments) find(key string) *datadriven.CmdArg {
	found := -1
	for i, arg := range a.list {
		if arg.Key == key && (found < 0 || len(arg.Vals) > 0) {
			found = i
		}
	}
	if found < 0 {
		return nil
	}
	a.used[found] = true
	return &a.list[found]
}

func (a *arguments) has(key string) bool { return a.find(key) != nil }

func (a *arguments) text(key string) string {
	arg := a.find(key)
	if arg == nil || len(arg.Vals) != 1 {
		mistake("want %s=...", key)
	}
	return arg.Vals[0]
}

func (a *arguments) number(key string, otherwise uint64) uint64 {
	if !a.has(key) {
		return otherwise
	}
	return parseNumber(a.text(key))
}

func (a *arguments) duration(key string, otherwise time.Duration) time.Duration {
	if !a.has(key) {
		return otherwise
	}
	return parseDuration(a.text(key))
}

// isOn parses key=on or key=off.
func (a *arguments) isOn(key string, otherwise bool) bool {
	if !a.has(key) {
		return otherwise
	}
	switch a.text(key) {
	case "on":
		return true
	case "off":
		return false
	}
	mistake("%s=%s, want on or off", key, a.text(key))
	return false
}

// words returns the bare arguments that pass the test, in order.
func (a *arguments) words(test func(string) bool) []string {
	var out []string
	for i, arg := range a.list {
		if len(arg.Vals) == 0 && test(arg.Key) {
			a.used[i] = true
			out = append(out, arg.Key)
		}
	}
	return out
}

func (a *arguments) ids() []codec.NodeID {
	var out []codec.NodeID
	for _, word := range a.words(func(w string) bool { return strings.Trim(w, "0123456789") == "" }) {
		out = append(out, codec.NodeID(parseNumber(word)))
	}
	return out
}
