package report

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/testenv"
)

// simulatedMachine makes up measurements. VERDICTS.md describes the model.
type simulatedMachine struct {
	random *rand.Rand
	drift  float64 // the standard deviation of the speed's logarithm from one measurement to the next
	speed  float64 // its logarithm
}

func (m *simulatedMachine) measure(run string, round int, loss float64) result.Result {
	m.speed += m.drift * m.random.NormFloat64()
	r := result.Result{Run: run, Round: round, Key: result.Key{Target: "millrace", Clients: 1}}
	r.PutPerS = 100_000 * (1 - loss) * math.Exp(m.speed+0.02*m.random.NormFloat64())
	if m.random.Float64() < 0.05 {
		r.PutPerS *= 0.5 + 0.4*m.random.Float64()
		if m.random.Float64() < 0.5 {
			r.Disturbed = "noticed"
		}
	}
	return r
}

// experiment is a way to measure a known loss, which a gate of 5 % then judges.
type experiment struct {
	interleaved bool
	drift       float64
	rounds      int
	loss        float64
}

func (e experiment) check(random *rand.Rand) Check {
	m := simulatedMachine{random: random, drift: e.drift}
	old, new := make([]result.Result, e.rounds), make([]result.Result, e.rounds)
	for i := range e.rounds {
		switch {
		case !e.interleaved:
			old[i] = m.measure("old", i+1, 0)
		case i%2 == 0:
			old[i], new[i] = m.measure("both", i+1, 0), m.measure("both", i+1, e.loss)
		default:
			new[i], old[i] = m.measure("both", i+1, e.loss), m.measure("both", i+1, 0)
		}
	}
	for i := 0; i < e.rounds && !e.interleaved; i++ {
		new[i] = m.measure("new", i+1, e.loss)
	}
	c := Case{In: []int{0, 1}, Groups: []result.Group{{Key: old[0].Key, Rounds: old}, {Key: new[0].Key, Rounds: new}}}
	return c.checkLosses(1, 5)[0]
}

const (
	simulationSeed   = 1
	simulationTrials = 1000
)

// rates returns how often each outcome occurs, in percent.
func (e experiment) rates(random *rand.Rand) (percent [Failed + 1]float64) {
	for range simulationTrials {
		percent[e.check(random).Outcome] += 100.0 / simulationTrials
	}
	return percent
}

// skip draws the random numbers that [experiment.rates] would, so that later experiments get the
// same ones.
func (e experiment) skip(random *rand.Rand) {
	m := simulatedMachine{random: random}
	for range simulationTrials * 2 * e.rounds {
		m.measure("", 0, 0)
	}
}

func wantInVerdictsPage(t *testing.T, text string) {
	t.Helper()
	page, err := os.ReadFile("../VERDICTS.md")
	if err != nil || !strings.Contains(strings.ReplaceAll(string(page), "\r", ""), text) {
		t.Errorf("VERDICTS.md lacks what seed %d gives (%v):\n%s", simulationSeed, err, text)
	}
}

// TestErrorRates measures false alarms and misses, holds them to the confidence, and keeps
// VERDICTS.md in step. The default form has one row of its table for each kind of interval.
func TestErrorRates(t *testing.T) {
	t.Parallel()
	const wrongMax = 4 // percent: 2.5, and three standard errors of 1,000 trials
	random := rand.New(rand.NewPCG(simulationSeed, 0))
	var table strings.Builder
	losses := []float64{0, 0.05, 0.1, 0.2}
	for _, c := range []struct {
		name string
		experiment
	}{
		{"interleaved, drifting", experiment{interleaved: true, drift: 0.02, rounds: 6}},
		{"interleaved, drifting", experiment{interleaved: true, drift: 0.02, rounds: 12}},
		{"interleaved, drifting", experiment{interleaved: true, drift: 0.02, rounds: 24}},
		{"separate runs, steady", experiment{rounds: 6}},
		{"separate runs, steady", experiment{rounds: 12}},
		{"separate runs, drifting", experiment{drift: 0.02, rounds: 12}},
	} {
		usual := (c.interleaved && c.rounds == 12) || (!c.interleaved && c.rounds == 6)
		if !usual && !testenv.Long() {
			for range losses {
				c.skip(random)
			}
			continue
		}
		var row strings.Builder
		fmt.Fprintf(&row, "| %s | %d |", c.name, c.rounds)
		for _, c.loss = range losses {
			rates := c.rates(random)
			fmt.Fprintf(&row, " %.1f / %.1f |", rates[Passed], rates[Failed])
			if !c.interleaved && c.drift > 0 {
				continue // which the rule makes no promise for
			}
			falseAlarms, misses := c.loss <= 0.05 && rates[Failed] > wrongMax, c.loss >= 0.05 && rates[Passed] > wrongMax
			blind := c.rounds >= 12 && (c.loss == 0 && rates[Passed] < 80 || c.loss == 0.2 && rates[Failed] < 95)
			if falseAlarms || misses || blind {
				t.Errorf("%+v: passed, undecided and failed are %.1f %%", c, rates)
			}
		}
		row.WriteString("\n")
		wantInVerdictsPage(t, row.String())
		table.WriteString(row.String())
	}
	if testenv.Long() {
		wantInVerdictsPage(t, table.String())
	}
}

// TestRoundsNeeded: a new run with as many rounds as an undecided gate asks for usually decides.
func TestRoundsNeeded(t *testing.T) {
	t.Parallel()
	const repeats = 200
	random := rand.New(rand.NewPCG(simulationSeed, 1))
	decided := 0
	var advised []float64
	for len(advised) < repeats {
		e := experiment{interleaved: true, drift: 0.02, rounds: RoundsMin, loss: 0.1 * float64(len(advised)%2)}
		first := e.check(random)
		if first.Interval == nil || first.Outcome != Undecided {
			continue
		}
		e.rounds, advised = first.Needs, append(advised, float64(first.Needs))
		if e.check(random).Outcome != Undecided {
			decided++
		}
	}
	if decided < power*repeats {
		t.Errorf("%d of %d repeated runs were decided", decided, repeats)
	}
	wantInVerdictsPage(t, fmt.Sprintf("a median of %.0f rounds, and a new run of the advised length decided in %d of %d cases",
		result.Median(advised), decided, repeats))
}
