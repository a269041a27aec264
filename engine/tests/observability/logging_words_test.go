package observability

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// logKeys returns the keys that the godoc of [engine.Component] lists.
func logKeys(t *testing.T) map[string]bool {
	t.Helper()
	doc, err := os.ReadFile("../../logging.go")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(doc), "\n// # Attributes\n")
	keys := map[string]bool{}
	for _, item := range regexp.MustCompile(`(?m)^//   - ([a-z_, ]+): `).FindAllStringSubmatch(list, -1) {
		for key := range strings.SplitSeq(item[1], ", ") {
			keys[key] = true
		}
	}
	if len(keys) < 20 {
		t.Fatalf("engine/logging.go lists only the keys %v", keys)
	}
	return keys
}

// record is one record of a JSON handler.
type record map[string]any

// readRecord reads one line, in which no key may be repeated and no value may be nested.
func readRecord(line []byte) (record, error) {
	d := json.NewDecoder(bytes.NewReader(line))
	d.UseNumber()
	r := record{}
	if _, err := d.Token(); err != nil {
		return nil, err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return nil, err
		}
		value, err := d.Token()
		if err != nil {
			return nil, err
		}
		if _, delim := value.(json.Delim); delim {
			return nil, fmt.Errorf("%v has parts", key)
		}
		if _, twice := r[key.(string)]; twice {
			return nil, fmt.Errorf("%v comes twice", key)
		}
		r[key.(string)] = value
	}
	return r, nil
}

// check returns what is wrong with a record.
func (r record) check(known map[string]bool) error {
	for key, value := range r {
		words, _ := value.(string)
		ok := known[key]
		switch key {
		case "time", "level", "msg", "node":
			ok = true
		case "role":
			ok = slices.Contains([]string{"learner", "follower", "candidate", "leader"}, words)
		case "entry", "snapshot":
			ok = regexp.MustCompile(`^T\d+-N\d+-\d+$`).MatchString(words)
		case "waited":
			_, err := time.ParseDuration(words)
			ok = err == nil
		case "peer", "leader", "id":
			n, isNumber := value.(json.Number)
			ok = isNumber && n != "0"
		case "error":
			ok = words != "" && !strings.Contains(words, "\n")
		case "component":
			ok = slices.Contains([]engine.Component{
				engine.ComponentConsensus, engine.ComponentLog, engine.ComponentNetwork, engine.ComponentSnapshots, engine.ComponentStateMachine, engine.ComponentAPI,
			}, engine.Component(words))
		}
		if !ok {
			return fmt.Errorf("%s is %v", key, value)
		}
	}
	if r["component"] == nil || r["msg"] == "" {
		return fmt.Errorf("no component, or no message")
	}
	return nil
}

// records returns the records of a JSON log, and fails the test for each one that breaks a rule.
func records(l *testbed.LogLines, t *testing.T) (all []record) {
	t.Helper()
	l.Mu.Lock()
	defer l.Mu.Unlock()
	known := logKeys(t)
	for line := range strings.Lines(l.Text.String()) {
		r, err := readRecord([]byte(line))
		if err == nil {
			err = r.check(known)
		}
		if err != nil {
			t.Errorf("%v: %s", err, line)
		}
		all = append(all, r)
	}
	return all
}

// TestLogForMachines checks every record of a cluster's life with a JSON handler.
func TestLogForMachines(t *testing.T) { testbed.Virtually(t, testLogForMachines) }

func testLogForMachines(t *testing.T) {
	logs := map[codec.NodeID]*testbed.LogLines{1: {}, 2: {}, 3: {}}
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.NoTransferOnClose = true
		handler := slog.NewJSONHandler(logs[cfg.NodeID], &slog.HandlerOptions{Level: slog.LevelDebug})
		cfg.Logger = slog.New(handler).With("node", cfg.NodeID)
	}})
	c := testbed.Start(t, o)
	c.Propose("x")
	gone := c.Leader().NodeID()
	c.Close(gone)
	rest := c.Others(gone)
	leader := c.LeaderAmong(rest)
	for _, id := range rest {
		testbed.Until(t, fmt.Sprintf("node %d to miss node %d", id, gone), func() bool { return logs[id].Count("no connection to peer") > 0 })
	}
	c.Open(gone)
	for _, id := range rest {
		testbed.Until(t, fmt.Sprintf("node %d to find node %d again", id, gone), func() bool { return logs[id].Count("connected again") > 0 })
	}
	if err := leader.TransferLeadership(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	c.Propose("y")
	c.Agree(2)
	c.Snapshot(gone)
	for id := range logs {
		c.Close(id)
	}
	for id, log := range logs {
		said := map[string]int{}
		for _, r := range records(log, t) {
			said[fmt.Sprint(r["level"], " ", r["msg"], " ", r["peer"])]++
			if r["level"] == "ERROR" {
				t.Errorf("node %d has an error in an ordinary life: %v", id, r)
			}
		}
		for words, want := range map[string]int{"WARN no connection to peer": 1, "INFO peer is connected again": 1} {
			n := 0
			for key, times := range said {
				if strings.HasPrefix(key, words) && strings.HasSuffix(key, fmt.Sprint(" ", gone)) {
					n += times
				}
			}
			if n != want && id != gone {
				t.Errorf("node %d says %d times of node %d that %s, want %d", id, n, gone, words, want)
			}
		}
		if t.Failed() || testing.Verbose() {
			t.Log(log.Text.String())
		}
	}
}
