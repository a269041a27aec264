package storagetest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/testenv"
)

// tickets gives each customer a number, and calls the customers in order. It has one of the bugs in
// [TestSimulateFinds].
type tickets struct {
	bug string
	// live is set in a captured state, and points to the state machine.
	live    *tickets
	Waiting []string
	Last    map[string]int // number of each customer
	Called  int
}

func newTickets(bug string) func() contract.StateMachine {
	return func() contract.StateMachine { return &tickets{bug: bug, Last: map[string]int{}} }
}

func drawCustomer(r *rand.Rand) []byte {
	return []byte([]string{"call", "Ann", "Ben", "Cat", "Dan"}[r.IntN(5)])
}

func (s *tickets) Apply(entries []codec.Entry, results []contract.Result) error {
	for i, e := range entries {
		if name := string(e.Data); name != "call" {
			s.Waiting = append(s.Waiting, name)
			s.Last[name]++
			results[i].Data = fmt.Appendf(nil, "%d", len(s.Waiting))
			continue
		}
		if len(s.Waiting) == 0 {
			if s.bug == "the rest of a batch is skipped" {
				return nil
			}
			results[i].Data = []byte("nobody")
			continue
		}
		results[i].Data = []byte(s.call())
	}
	return nil
}

func (s *tickets) call() string {
	name := s.Waiting[0]
	switch s.bug {
	case "map order":
		for name = range s.Last {
			break
		}
	case "random numbers":
		name = s.Waiting[rand.IntN(len(s.Waiting))]
	case "time":
		if time.Now().Second() >= 30 {
			name = s.Waiting[len(s.Waiting)-1]
		}
	case "panic":
		if s.Waiting[0] == "Dan" {
			_ = s.Waiting[len(s.Waiting)]
		}
	}
	s.Called++
	if s.bug == "a snapshot changes while it is written" {
		copy(s.Waiting, s.Waiting[1:])
	}
	s.Waiting = slices.Clone(s.Waiting[1:])
	if s.bug == "the new version counts differently" {
		s.Called++
	}
	return fmt.Sprint(name, s.Called)
}

type ticketsSource struct{ *tickets }

func (s *tickets) Snapshot() (contract.SnapshotSource, error) {
	if s.bug == "a snapshot is no copy" {
		return &ticketsSource{s}, nil
	}
	state := *s
	state.live = s
	if s.bug == "Restore forgets a field" {
		state.Called = 0
	}
	return &ticketsSource{&state}, nil
}

func (s *ticketsSource) WriteTo(w io.Writer) (int64, error) {
	b, err := json.Marshal(s.tickets)
	if err != nil {
		return 0, err
	}
	if s.bug == "WriteTo puts the captured state back" {
		s.live.Called = s.Called
	}
	if s.bug == "WriteTo does not flush" {
		w = bufio.NewWriter(w)
	}
	return bytes.NewBuffer(b).WriteTo(w)
}

func (s *ticketsSource) Close() error { return nil }

func (s *tickets) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err == nil && s.bug == "Restore fails" {
		err = errors.New("unknown format")
	}
	if err != nil {
		return err
	}
	old := *s
	*s = tickets{bug: s.bug}
	err = json.Unmarshal(b, s)
	if s.bug == "Restore keeps a part of the old state" {
		s.Waiting = append(old.Waiting, s.Waiting...)
	}
	return err
}

func TestSimulateFinds(t *testing.T) {
	for bug, rule := range map[string]string{
		"map order":                             ruleRandom,
		"random numbers":                        ruleRandom,
		"time":                                  ruleTime,
		"the rest of a batch is skipped":        ruleBatches,
		"Restore forgets a field":               ruleRestore,
		"Restore keeps a part of the old state": ruleRestore,
		"a snapshot is no copy":                 ruleCapture,
		"WriteTo puts the captured state back":  ruleCapture,
		"the new version counts differently":    ruleVersions,
		"panic":                                 "Apply must not fail",
		"WriteTo does not flush":                "it must flush",
		"Restore fails":                         "Restore must not fail",
	} {
		t.Run(bug, func(t *testing.T) {
			if bug == "time" {
				testenv.OnlyFull(t, "hundreds of runs; TestSimulateFindsClock has bugs against the same rule")
			}
			findTicketsBug(t, bug, rule)
		})
	}
}

// TestSimulateFindsRareBug: a snapshot shares only an array with the state, which shows in one of
// hundreds of runs.
func TestSimulateFindsRareBug(t *testing.T) {
	if !testenv.Full() {
		t.Skip("only with MILLRACE_FULL=1: hundreds of runs; TestSimulateFinds has a bug against the same rule")
	}
	findTicketsBug(t, "a snapshot changes while it is written", ruleCapture)
}

func findTicketsBug(t *testing.T, bug, rule string) {
	s := Simulation{New: newTickets(bug), Command: drawCustomer, Runs: 1000} // also with -short: some bugs are rare
	if bug == "the new version counts differently" {
		s.Old = newTickets("")
	}
	if skipsExplanation(bug) {
		wantFailingRun(t, bug, s, rule)
		return
	}
	problem := s.run(t)
	t.Log(problem)
	if !strings.Contains(problem, rule) {
		t.Errorf("want %q", rule)
	}
	if strings.Count(problem, "\n") > 16 {
		t.Errorf("the history is too long")
	}
}

// TestSimulatePasses: a correct state machine passes, also beside an equal one.
func TestSimulatePasses(t *testing.T) {
	Simulate(t, Simulation{New: newTickets(""), Old: newTickets(""), Command: drawCustomer, Runs: testenv.Pick(40, 200)})
}

// TestSimulateRepeats: the seed that a failure names repeats it.
func TestSimulateRepeats(t *testing.T) {
	// An early seed finds this bug, which makes it quick to explain.
	s := Simulation{Storage: meterStorage("a snapshot has no ID"), Command: drawCustomer}
	problem := s.run(t)
	if _, err := fmt.Sscanf(problem[strings.LastIndexByte(problem, ' ')+1:], "%d.", &s.Seed); err != nil {
		t.Fatalf("%v in\n%s", err, problem)
	}
	if again := s.run(t); again != problem {
		t.Errorf("first\n%s\nthen\n%s", problem, again)
	}
}

// lock is held for a minute. The method named by asks takes the time from the clock, and not from
// the entry.
type lock struct {
	asks  string
	Until time.Time
}

func (l *lock) expire(method string, now time.Time) {
	if method == l.asks {
		now = time.Now()
	}
	if now.After(l.Until) {
		l.Until = time.Time{}
	}
}

func (l *lock) Tick(e codec.Entry) error {
	l.expire("Tick", e.Time)
	return nil
}

func (l *lock) Apply(entries []codec.Entry, results []contract.Result) error {
	for i, e := range entries {
		l.expire("Apply", e.Time)
		if l.Until.IsZero() {
			l.Until = e.Time.Add(time.Minute)
		}
		results[i].Data = fmt.Appendf(nil, "%v left", l.Until.Sub(e.Time))
	}
	return nil
}

type lockSource struct{ lock }

func (l *lock) Snapshot() (contract.SnapshotSource, error) { return &lockSource{*l}, nil }

// WriteTo begins with spaces, whose number depends on the day. Restore ignores them, so that this
// is correct.
func (s *lockSource) WriteTo(w io.Writer) (int64, error) {
	b, err := json.Marshal(s.lock)
	if err != nil {
		return 0, err
	}
	return bytes.NewBuffer(append(bytes.Repeat([]byte(" "), time.Now().Day()%5<<17), b...)).WriteTo(w)
}

func (s *lockSource) Close() error { return nil }

func (l *lock) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, l)
}

// TestSimulateFindsClock: a deadline that is compared with time.Now is found, although all nodes
// apply an entry within milliseconds.
func TestSimulateFindsClock(t *testing.T) {
	for _, method := range []string{"Tick", "Apply", "neither"} {
		t.Run(method, func(t *testing.T) {
			s := Simulation{New: func() contract.StateMachine { return &lock{asks: method} }, Command: drawCustomer, Runs: 300}
			if method == "neither" { // only this one makes all its runs; the others end at the first failure
				s.Runs = testenv.Pick(30, 300)
			}
			if bug := method + " uses the clock"; skipsExplanation(bug) {
				wantFailingRun(t, bug, s, ruleTime)
				return
			}
			problem := s.run(t)
			t.Log(problem)
			if method == "neither" && problem != "" || method != "neither" && !strings.HasPrefix(problem, ruleTime) {
				t.Errorf("want %q only if a method uses the clock", ruleTime)
			}
		})
	}
}
