package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Defaults of the command max-rate.
const (
	maxRateProfile = "open-loop"
	probeDuration  = 2 * time.Second
	probeWarmup    = 500 * time.Millisecond
	probesAgree    = 2
	rateLowest     = 1000
	rateHighest    = 10_000_000 // the bound of --rate
	// probeClients is enough to keep 3 million writes a second in flight at a latency of 5 ms.
	probeClients = 16_384
	// timeLimitFactor is the time limit as a multiple of the usual time. Probes beyond a target's
	// capacity take longer than others, and a noisy machine needs more of them.
	timeLimitFactor = 3
	// spoiledMax is how often a probe that missed on a disturbed machine is repeated for a rate.
	spoiledMax = 4
)

// spoiledPause precedes such a repetition. Disturbances come in spells, so a probe at once would
// mostly meet the same one. It is a variable only for the tests that run the whole program.
var spoiledPause = 20 * time.Second

var defaultGoal = result.Goal{Percentile: 99, Bound: 5000}

const maxRateManual = `Find the highest rate of writes at which a percentile of the latency stays below a bound, by default p99 below 5 ms,
for this engine and other Raft libraries. Prints a table and writes an HTML report beside the results.

Each probe is an open loop on a new cluster. It meets the goal if 99 % of its writes are answered in the measured time,
none fails, and the percentile is below the bound. The rate rises fourfold until a library no longer keeps up; bisection
then finds the answer to within 5 %. A failure, and the answer itself, count only when --rounds probes agree, so one
stall does not decide. The libraries take turns, a probe each. A miss on a disturbed machine does not count: the probe is
repeated 20 s later, up to four times and only in the first half of the time limit.

The answer is "none" if even the lowest rate fails. It is "at least" a rate if the library was not shown to fail above
it, as when the load generator fell behind or the machine stayed disturbed, and "unknown" if nothing was shown.
It is "not valid" if a safety check failed at some rate.

The libraries are those of "latency", and each node has its own process unless a setting rules that out. Without a
profile, the cluster is that of ` + maxRateProfile + `, and a probe measures for 2s after a warm-up of 500ms. A profile
without rates gets 16,384 clients, so that writes don't wait for one. Flags override all of this, and each scenario of
a sweep has its own search. Use a longer --duration to include rare pauses, such as snapshots, and for a bound above
1 % of it: writes that are outstanding when a probe ends count as unanswered.

The probes are ordinary results: "report" finds the same answers in their file.

` + hostsManual + `

Exit codes: 0 if every search ended, whatever its answer; 1 if a safety check or a measurement failed, the time limit
was reached, or the report could not be written; 2 and 130 as for "run".`

// maxRateFlags has the flags that only max-rate has.
type maxRateFlags struct {
	goals     []result.Goal
	timeLimit time.Duration // 0 for the default
	programs  bool
}

func maxRateCommand(stdout, stderr io.Writer) *cobra.Command {
	var out output
	var asked maxRateFlags
	c := &cobra.Command{
		Use:   "max-rate [PROFILE]",
		Short: "Find the highest rate at which each library keeps its latency below a bound",
		Long:  maxRateManual,
		Example: `  cluster_benchmark max-rate --p99 5ms
  cluster_benchmark max-rate --p99.9 20ms --peer etcd --duration 10s
  cluster_benchmark max-rate three-zones --p99 10ms --payload 128,1024`,
		Args: arguments(0, 1, wantsProfile()),
		RunE: func(c *cobra.Command, args []string) error {
			adapt := func(p *setting.Plan) { adaptToSearch(c, p, len(args) > 0) }
			return withPlan(c, append(args, maxRateProfile)[0], adapt, func(ctx context.Context, plan setting.Plan) error {
				out.namedPeers = c.Flags().Changed("peer")
				return asked.run(ctx, plan, &out)
			})
		},
	}
	asked.add(c)
	addSettings(c, "peers")
	describeForSearch(c)
	addOutput(c, &out, stdout, stderr)
	c.Flags().BoolVar(&asked.programs, "programs", false,
		"print the programs around other libraries that this run needs, one a line, and measure nothing")
	return c
}

// describeForSearch corrects the help of the settings that mean something else in a search, and
// hides those that it refuses.
func describeForSearch(c *cobra.Command) {
	for name, usage := range map[string]string{
		"rate":     "the lowest rate to try, or the lowest and the highest; by default the profile's, else 1000,10M",
		"rounds":   fmt.Sprint("number of probes that must agree on a rate; by default ", probesAgree),
		"duration": "measured time of a probe, as 500ms or 10s",
		"stages":   "whether the engine measures the stages of its writes, for the results: on or off",
		"peer":     `other libraries to measure, by their names in "list"; by default ` + strings.Join(latencyPeers, ","),
	} {
		c.Flags().Lookup(name).Usage = usage
	}
	for _, name := range []string{"deadline", "attempts", "read-ratio", "read"} {
		c.Flags().Lookup(name).Hidden = true
	}
}

// add adds the flags for the goal and the time limit.
func (f *maxRateFlags) add(c *cobra.Command) {
	const wants = "a time above 0 with its unit, as 5ms or 10m"
	addTime := func(name, about string, set func(time.Duration)) {
		addFlag(c, name, "TIME", wants, about, func(text string) error {
			d, err := time.ParseDuration(text)
			if err != nil || d <= 0 {
				return errNoValue
			}
			set(d)
			return nil
		})
	}
	for _, percentile := range []float64{50, 90, 99, 99.9, 99.99} {
		goal := result.Goal{Percentile: percentile}
		addTime(goal.Name(), "the goal: "+goal.Name()+" of the latency is below this time", func(d time.Duration) {
			goal.Bound = float64(d) / float64(time.Microsecond)
			f.goals = append(f.goals, goal)
		})
	}
	addTime("time-limit", fmt.Sprintf("start no probe after this time; by default about %d times the usual time of the run", timeLimitFactor),
		func(d time.Duration) { f.timeLimit = d })
}

// adaptToSearch gives a profile's plan the defaults of max-rate. named is false for the default
// profile.
func adaptToSearch(c *cobra.Command, p *setting.Plan, named bool) {
	p.Targets, p.Peers, p.Rounds = []string{setting.Millrace}, latencyPeers, probesAgree
	if !named {
		p.Duration, p.Warmup = probeDuration, probeWarmup
	}
	if !named || slices.Contains(p.Rate, 0) { // the clients of a closed loop would limit the rate
		p.Rate, p.Clients, p.Inflight = []int{rateLowest}, []int{probeClients}, []int{1}
	}
	apart := *p
	apart.Processes = []bool{true}
	if override(c, &apart) == nil { // else a setting needs the nodes in one process, or is wrong anyway
		p.Processes = apart.Processes
	}
}

// search returns the search that a plan and the flags ask for. Errors are usage errors.
func (f *maxRateFlags) search(plan *setting.Plan) (rateSearch, error) {
	s := rateSearch{
		goal: append(f.goals, defaultGoal)[0], agree: plan.Rounds, spoiledMax: spoiledMax,
		lowest: float64(slices.Min(plan.Rate)), highest: float64(slices.Max(plan.Rate)),
	}
	if len(plan.Rate) == 1 {
		s.highest = rateHighest
	}
	switch {
	case len(f.goals) > 1:
		return s, usagef("--%s: a second goal beside %v, want one", f.goals[1].Name(), f.goals[0])
	case s.lowest == 0:
		return s, usagef("--rate 0: want the lowest rate to try, above 0")
	case plan.Deadline > 0:
		return s, usagef("--deadline %v: want 0s, since a deadline hides the slow writes from the percentile", plan.Deadline)
	case slices.Max(plan.ReadRatio) > 0:
		return s, usagef("--read-ratio %g: want 0, since the goal is only for writes", slices.Max(plan.ReadRatio))
	case len(plan.Parts()) > 1:
		return s, usagef("profile %s: adds scenarios with \"also\" or \"rows\", want a profile with one load", plan.Profile)
	}
	return s, nil
}

// run searches, and writes the table and the page.
func (f *maxRateFlags) run(ctx context.Context, plan setting.Plan, out *output) error {
	if parts := plan.Parts(); len(parts) == 1 {
		plan = parts[0] // so that the search checks and uses the settings of a single row
	}
	search, err := f.search(&plan)
	if err != nil {
		return err
	}
	// With both ends of the range in the plan, both are checked, and file names have the rate.
	plan.Rate = []int{int(search.lowest), int(search.highest)}
	r, err := newPeersRunner(plan, out)
	if err != nil {
		return asUsage(err)
	}
	if f.programs {
		return r.needs(out.stdout)
	}
	out.prefix = "max-rate-"
	err = newRateFinder(r, search, f.timeLimit).run(ctx)
	if len(r.results) > 0 {
		files := []string{out.results()}
		err = errors.Join(err, writeReport(&output{stdout: out.told()}, files, pageName(files)))
	}
	return err
}

// rateFinder is a runner that chooses each rate by the results so far.
type rateFinder struct {
	*runner
	search    rateSearch
	timeLimit time.Duration
	pause     time.Duration // after a disturbed miss
	subjects  []*subject
}

// subject is a target in a scenario, with the state of its search.
type subject struct {
	scenario setting.Scenario // at the lowest rate
	// probes has the results so far. A measurement that failed is a result with only a scenario.
	probes      []result.Result
	unsupported bool
	// notBefore is when the next probe may start, after one that a disturbance has spoiled.
	notBefore time.Time
}

func newRateFinder(r *runner, search rateSearch, timeLimit time.Duration) *rateFinder {
	f := &rateFinder{runner: r, search: search, timeLimit: timeLimit, pause: spoiledPause}
	r.notice, r.schedule, r.show = f.begin, f.probeAll, f.printAnswers
	probe := r.make
	r.make = func(ctx context.Context, q measure.Request) (*result.Result, error) {
		one, err := probe(ctx, q)
		if one != nil {
			one.Goal = &search.goal
		}
		if err != nil && !errors.Is(err, measure.ErrUnsupported) {
			err = fmt.Errorf("at %s/s: %w", setting.Count(q.Scenario.Rate), err)
		}
		return one, err
	}
	return f
}

// begin lists the subjects, and returns a notice of how long their searches take.
func (f *rateFinder) begin() string {
	for _, s := range f.scenarios {
		for _, s.Target = range f.plan.Targets {
			if s.Rate == f.search.lowest && !f.givenUp(s) {
				f.subjects = append(f.subjects, &subject{scenario: s})
			}
		}
	}
	usual := time.Duration(len(f.subjects)*f.search.usualProbes()) * (f.plan.Warmup + f.plan.Duration + aroundMax)
	if f.timeLimit == 0 {
		f.timeLimit = (timeLimitFactor * usual).Truncate(time.Minute) + time.Minute
	}
	return fmt.Sprintf("Searching for the highest rate with %v. This takes about %s; no probe starts after %s.",
		f.search.goal, roughly(usual), exactly(f.timeLimit))
}

// next returns the rate of a subject's next probe, or false if its search has ended.
func (f *rateFinder) next(s *subject) (rate float64, ok bool) {
	if s.unsupported {
		return 0, false
	}
	return f.search.next(s.probes)
}

// probeAll gives each subject one probe per pass, in an order that rotates, until all searches
// have ended.
func (f *rateFinder) probeAll(ctx context.Context) error {
	began := time.Now()
	for pass := 0; ; pass++ {
		if time.Since(began) >= f.timeLimit/2 { // the searches need the rest of the time
			f.search.spoiledMax, f.pause = 0, 0
		}
		var starts []time.Time // of the subjects that are not done
		for _, s := range rotated(f.subjects, pass) {
			rate, ok := f.next(s)
			if !ok {
				continue
			}
			if len(f.results) > 0 && time.Since(began) >= f.timeLimit {
				return fmt.Errorf("the search did not end within %v, want a longer --time-limit", f.timeLimit)
			}
			if !time.Now().Before(s.notBefore) {
				if err := f.probe(ctx, s, rate); err != nil || f.interrupted {
					return err
				}
				f.noteDisturbed(s, rate)
			}
			starts = append(starts, s.notBefore)
		}
		if len(starts) == 0 {
			return nil
		}
		if wait := time.Until(slices.MinFunc(starts, time.Time.Compare)); wait > 0 {
			f.progress.Say("waiting for the machine to calm down")
			select {
			case <-time.After(wait):
			case <-ctx.Done():
				f.interrupted = true
				return nil
			}
		}
	}
}

// noteDisturbed finds the disturbed probes, as the report will. If the subject's search goes on
// with a rate that was just spoiled, it pauses.
func (f *rateFinder) noteDisturbed(s *subject, rate float64) {
	var all [][]result.Result
	for _, other := range f.subjects {
		all = append(all, other.probes)
	}
	result.FindDisturbed(all...)
	next, more := f.next(s)
	if n := len(s.probes); n > 0 && more && next == rate && f.search.goal.SpoiledBy(&s.probes[n-1]) {
		s.notBefore = time.Now().Add(f.pause)
	}
}

// probe measures a subject once at a rate.
func (f *rateFinder) probe(ctx context.Context, s *subject, rate float64) error {
	scenario, round := s.scenario, 1
	scenario.Rate = rate
	for i := range s.probes {
		if s.probes[i].Rate == rate {
			round++
		}
	}
	results, absent := len(f.results), len(f.absent)
	err := f.step(ctx, scenario, []string{scenario.Target}, round)
	switch {
	case len(f.results) > results:
		s.probes = append(s.probes, f.results[results])
	case len(f.absent) > absent && errors.Is(f.absent[absent], measure.ErrUnsupported):
		s.unsupported = true
	case !f.interrupted: // a library that crashes under overload still gets an answer below that rate
		s.probes = append(s.probes, result.Result{Key: scenario})
	}
	return err
}
