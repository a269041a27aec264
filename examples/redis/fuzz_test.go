package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

// FuzzCommands applies one command a line to two stores, after values of all types. No client can
// send anything that stops the nodes or makes them differ.
func FuzzCommands(f *testing.F) {
	for _, template := range templates {
		for _, word := range []string{"9223372036854775807", "-9223372036854775808", "1e-4999999999", "1e4900", "(inf", "z", "[a-"} {
			text := strings.Fields(strings.ReplaceAll(template, "|", ""))
			for i, arg := range text {
				if arg == "K" {
					text[i] = "z"
				} else if strings.ToUpper(arg) == arg {
					text[i] = word
				}
			}
			f.Add(strings.Join(text, " "))
		}
	}
	prepare := [][]string{
		{"set", "s", "12"}, {"hset", "h", "f", "1.5", "g", "x"}, {"rpush", "l", "a", "b", "a"}, {"sadd", "t", "a", "b", "c"}, {"zadd", "z", "1", "a", "inf", "b", "-inf", "c"},
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := request{now: 1000, seed: 1, calls: prepare}
		for line := range strings.Lines(text) {
			args := strings.Split(strings.TrimSpace(line), " ")
			args[0] = strings.ToLower(args[0])
			if c := commands[args[0]]; c != nil && accepts(c.arity, len(args)) {
				r.calls = append(r.calls, args)
			}
		}
		var states [2]bytes.Buffer
		var results [2][]engine.Result
		for i := range states {
			s := newStore(0, 1)
			results[i] = make([]engine.Result, 1)
			if err := s.Apply([]engine.Entry{{Data: r.encode()}}, results[i]); err != nil {
				t.Fatal(err)
			}
			source, err := s.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := source.WriteTo(&states[i]); err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				if err := newStore(0, 1).Restore(bytes.NewReader(states[0].Bytes())); err != nil {
					t.Error(err)
				}
			}
		}
		if !bytes.Equal(states[0].Bytes(), states[1].Bytes()) || !bytes.Equal(results[0][0].Data, results[1][0].Data) {
			t.Error("two stores differ after the same commands")
		}
	})
}
