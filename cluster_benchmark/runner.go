package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/awake"
	"github.com/millrace/millrace/cluster_benchmark/hosts"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/simdisk"
	"github.com/millrace/millrace/internal/brief"
)

type runner struct {
	plan setting.Plan
	out  *output
	// make measures one target in one round.
	make func(ctx context.Context, q measure.Request) (*result.Result, error)
	// prepare does what takes time before the first measurement, and show tells the results in its
	// own way; nil for nothing, and a table.
	prepare func(ctx context.Context) error
	show    func() error
	// schedule calls [runner.step] for all measurements, and notice says before how long they take.
	schedule func(ctx context.Context) error
	notice   func() string
	progress *measure.Progress
	// scenarios are the plan's, once it is open.
	scenarios []setting.Scenario
	name      string // tells its results from those of other runs
	machine   result.Machine
	results   []result.Result
	// goesOn says that a target that fails does not end the run; absent then says which did.
	goesOn   bool
	absent   []error
	failures map[setting.Scenario]int // so many that it is given up if it is not supported
	// relayHolds has for each delay how long the relay holds bytes.
	relayHolds map[simulated]time.Duration
	// disks has the simulated disks of each sync time, whose files are below diskFolder.
	disks      map[simulated]*simdisk.Disks
	diskFolder string
	// hosts is nil unless the plan has any. installed has the path of each target's program on
	// them.
	hosts       *hosts.Cluster
	installed   map[string]string
	interrupted bool // ended early
}

// newRunner returns a runner that measures in this process.
func newRunner(plan setting.Plan, out *output) *runner {
	r := &runner{plan: plan, out: out, name: result.NewRun(), failures: map[setting.Scenario]int{}}
	r.relayHolds = map[simulated]time.Duration{}
	r.make, r.schedule, r.notice = r.here, r.rounds, r.longRunNotice
	if len(plan.Hosts) > 0 {
		r.prepare = r.openHosts
	}
	return r
}

// run makes a run and writes its results. After any error but a usage error, what was measured is
// written and shown. It returns [errInterrupted] if nothing else is wrong.
func (r *runner) run(ctx context.Context) error {
	if err := r.open(); err != nil {
		return err
	}
	r.progress = r.out.progress()
	failure := r.measureAll(ctx)
	if r.hosts != nil {
		failure = errors.Join(failure, r.hosts.Close())
	}
	r.progress.Clear()
	result.FindDisturbed(r.results)
	if r.out.baseline != "" && r.outcome(failure) == nil {
		failure = r.out.writeBaseline(r.results)
	} else if r.out.baseline != "" {
		fmt.Fprintln(r.out.stderr, "No baseline was saved, since the run failed or was interrupted.")
	}
	failure = errors.Join(failure, r.out.close())
	switch {
	case len(r.results) == 0 && r.interrupted:
		fmt.Fprintln(r.out.told(), "Interrupted before anything was measured.")
	case len(r.results) == 0:
	case r.show != nil:
		failure = errors.Join(failure, r.show())
	default:
		r.out.finish(r.results)
	}
	r.tellAbsent()
	return r.outcome(failure)
}

// runWithPage is run, and then writes the page if that is wanted, or if the profile names its rows.
func (r *runner) runWithPage(ctx context.Context, wanted bool) error {
	err := r.run(ctx)
	if len(r.results) > 0 && (wanted || r.plan.HasRows()) {
		files := []string{r.out.results()}
		err = errors.Join(err, writeReport(&output{stdout: r.out.told()}, files, pageName(files)))
	}
	return err
}

// tellAbsent says, even in a quiet run, why a library that was asked for by name was left out.
func (r *runner) tellAbsent() {
	if !r.out.quiet || !r.out.namedPeers || len(r.results) == 0 { // otherwise the table or the error says it
		return
	}
	for _, err := range r.absent {
		if isLeftOut(err) {
			fmt.Fprintln(r.out.stderr, "Not measured:", brief.Line(err.Error()))
		}
	}
}

// isLeftOut reports whether a target was not tried, as opposed to failing.
func isLeftOut(err error) bool {
	return errors.Is(err, measure.ErrUnsupported) || errors.Is(err, errNoProgram)
}

// measureAll prepares the measurements and makes them.
func (r *runner) measureAll(ctx context.Context) error {
	if r.prepare != nil {
		err := r.prepare(ctx)
		r.progress.Clear()
		switch {
		case ctx.Err() != nil: // a build fails when it is interrupted
			r.interrupted = true
			return nil
		case err != nil:
			return err
		}
	}
	if notice := r.notice(); notice != "" && !r.out.quiet {
		fmt.Fprintln(r.out.stderr, notice)
	}
	return r.schedule(ctx)
}

const (
	estimateMin = time.Minute             // what takes less needs no notice
	aroundMax   = 1500 * time.Millisecond // to open, drain, check and close a target
)

// longRunNotice says how long the run takes, or is "" for a short run.
func (r *runner) longRunNotice() string {
	if d := r.estimate(); d >= estimateMin {
		return "This takes about " + roughly(d) + "."
	}
	return ""
}

// roughly returns a time in words, rounded to the nearest second, minute or hour. Below three
// minutes it uses half minutes, since whole ones would be off by up to a third.
func roughly(d time.Duration) string {
	switch halves := d.Round(30 * time.Second); {
	case d < time.Minute:
		return setting.Plural(max(1, int(math.Round(d.Seconds()))), "second")
	case d < 3*time.Minute && halves%time.Minute != 0:
		return fmt.Sprintf("%.1f minutes", halves.Minutes())
	case d <= 3*time.Hour:
		return setting.Plural(int(math.Round(d.Minutes())), "minute")
	}
	return setting.Plural(int(math.Round(d.Hours())), "hour")
}

// exactly returns a time without rounding it, in words if it is whole minutes.
func exactly(d time.Duration) string {
	if d%time.Minute != 0 {
		return d.String()
	}
	return setting.Plural(int(d/time.Minute), "minute")
}

// estimate returns about how long the run takes.
func (r *runner) estimate() (all time.Duration) {
	for _, s := range r.scenarios {
		part := r.plan.PartOf(s)
		for _, t := range r.plan.Targets {
			warmup, duration := part.Times(t)
			if s.Target = t; r.hosts != nil {
				duration = r.hosts.Duration(s, duration)
			}
			all += warmup + duration + aroundMax
		}
	}
	return all * time.Duration(r.plan.Rounds)
}

// open checks everything before the run and creates its files.
func (r *runner) open() (err error) {
	if r.scenarios, err = r.plan.Scenarios(); err != nil {
		return err
	}
	if err := checkDescriptors(r.plan.Targets, r.scenarios, descriptorsMax()); err != nil {
		return err
	}
	if slices.Contains(r.plan.Awake, true) {
		if err := awake.Check(); err != nil {
			return usagef("--awake true: want false, since %v", err)
		}
	}
	if r.out.baseline != "" {
		*r.out.files[baselineFlag] = baselineFile(result.ThisMachine("").Kind(), r.out.baseline)
	}
	if err := r.prepareDisks(); err != nil {
		return err
	}
	r.out.sweep(r.out.dir)
	if err := r.out.open(newPlannedResults(&r.plan, r.scenarios)); err != nil {
		return err
	}
	r.machine = result.ThisMachine(r.out.dir)
	return nil
}

// outcome combines the errors of a run. Unusable figures come first, so that an interruption does
// not hide them.
func (r *runner) outcome(failure error) error {
	var wrong []error
	if i := slices.IndexFunc(r.results, r.failsRun); i >= 0 {
		wrong = append(wrong, fmt.Errorf("the figures can't be used: %s; results: %s", r.results[i].Problem(), r.out.results()))
	}
	if failed := slices.DeleteFunc(slices.Clone(r.absent), isLeftOut); len(failed) > 0 {
		wrong = append(wrong, fmt.Errorf("%s failed, the first: %v; results: %s", setting.Plural(len(failed), "measurement"), failed[0], r.out.results()))
	}
	if len(r.results) == 0 && len(r.absent) > 0 && !r.interrupted && failure == nil {
		wrong = append(wrong, fmt.Errorf("nothing was measured: %v", r.absent[0]))
	}
	wrong = append(wrong, failure)
	if len(r.out.limits) > 0 && len(r.results) > 0 && !r.interrupted { // a part of a run decides no gate
		wrong = append(wrong, checkLimits(r.out.limits, "", r.results))
	}
	if err := errors.Join(wrong...); err != nil {
		return &runError{err}
	}
	if r.interrupted {
		return errInterrupted
	}
	return nil
}

// failsRun reports whether a result makes the run fail. A failed safety check always does. Invalid
// figures are expected of a measurement that was cut short, of a probe beyond the highest rate, and
// of a load generator on a disturbed machine.
func (r *runner) failsRun(one result.Result) bool {
	// A baseline with invalid figures would fail every later comparison.
	excused := one.Disturbed != "" && one.GeneratorAtFault && r.out.baseline == ""
	if one.Interrupted || one.Goal != nil || excused {
		one.Invalid = ""
	}
	return !one.OK()
}

// rounds measures every scenario and target once in each round, so that a machine that drifts
// affects them all alike. The order of both rotates from round to round.
func (r *runner) rounds(ctx context.Context) error {
	for round := 1; round <= r.plan.Rounds; round++ {
		for _, s := range rotated(r.scenarios, round-1) {
			if err := r.step(ctx, s, rotated(r.plan.Targets, round-1), round); err != nil || r.interrupted {
				return err
			}
		}
	}
	return nil
}

// rotated returns a copy of a list that begins n elements later, and wraps around.
func rotated[E any](list []E, n int) []E {
	n %= max(1, len(list))
	return slices.Concat(list[n:], list[:n])
}

// step measures one scenario on some targets, and saves the results. The targets follow each other
// directly, since their ratios matter most.
func (r *runner) step(ctx context.Context, s setting.Scenario, targets []string, round int) error {
	begin := len(r.results)
	var failure error
	for _, s.Target = range targets {
		if failure != nil || r.interrupted {
			break
		}
		if r.givenUp(s) {
			continue
		}
		one, err := r.measure(ctx, s, round)
		switch {
		case err == nil:
		case errors.As(err, new(*hosts.Error)):
			failure = err
		case r.goesOn, errors.Is(err, measure.ErrUnsupported):
			if r.failures[s]++; errors.Is(err, measure.ErrUnsupported) {
				r.failures[s] = attempts
			}
			r.absent = append(r.absent, absence(s, round, err))
		default:
			failure = absence(s, round, err)
		}
		if one != nil {
			one.Run, one.Row = r.name, r.plan.PartOf(s).Row()
			failure = errors.Join(failure, r.out.writeSingle(s, one))
			for i := range one.Series {
				one.Series[i].Histogram = "" // which only the log holds
			}
			r.results = append(r.results, *one)
			failure = errors.Join(failure, r.out.save(r.results[begin:], false))
		}
	}
	done := r.results[begin:]
	if r.show == nil { // else the ceilings are those of several builds
		complete := done
		if n := len(done); n > 0 && done[n-1].Interrupted { // a ceiling that was cut short bounds nothing
			complete = done[:n-1]
		}
		result.SetCeilings(complete)
		for i := range complete {
			failure = errors.Join(failure, r.recheckCeilings(ctx, s, &complete[i]))
		}
	}
	for i := range r.absent {
		if len(done) > 0 {
			done[0].Absent = append(done[0].Absent, r.absent[i].Error())
		}
	}
	r.progress.Clear() // the results may go to the same terminal
	return errors.Join(failure, r.out.save(done, true))
}

// recheckCeilings measures a target again with each ceiling that it has exceeded, since one round
// can't tell noise from a bad ceiling. Profiles would be overwritten, so a profiled run is not
// repeated. s is the scenario as it was planned: the key of a result lacks some settings, and
// changes others.
func (r *runner) recheckCeilings(ctx context.Context, s setting.Scenario, one *result.Result) (failure error) {
	for _, ceiling := range one.Exceeded() {
		var pair []result.Result
		for _, s.Target = range []string{ceiling, one.Target} {
			if r.interrupted || failure != nil || one.Profiling != "" {
				break
			}
			again, err := r.measure(ctx, s, one.Round)
			switch {
			case again != nil && again.Safety != nil && !again.Safety.OK:
				failure = errors.Join(errors.New("when it was measured again: "+again.Problem()), err)
			case again == nil || r.interrupted || err != nil:
				failure = err
			default:
				pair = append(pair, *again)
			}
		}
		ratio := 0.0
		if len(pair) == 2 && pair[0].PutPerS > 0 {
			ratio = pair[1].PutPerS / pair[0].PutPerS
		}
		one.Recheck(ceiling, ratio)
	}
	return failure
}

// measure measures one target in one round. The result is nil if there is none. If ctx ends, the
// run is interrupted, and the result until then is returned.
func (r *runner) measure(ctx context.Context, s setting.Scenario, round int) (one *result.Result, err error) {
	defer func() { err = errors.Join(err, r.out.data.Empty()) }()
	warmup, duration := r.plan.PartOf(s).Times(s.Target)
	one, err = r.make(ctx, measure.Request{
		Schema: measure.RequestSchema, Profile: r.plan.Profile, Round: round, Scenario: s, Warmup: warmup.Seconds(), Duration: duration.Seconds(),
		Dir: r.out.data.Data(), GOGC: s.EffectiveGOGC(), Intervals: r.out.path("hlog") != "", Profiles: r.out.profiles(s, round),
	})
	if one != nil {
		r.out.keepProfiles(one)
		r.interrupted = one.Interrupted
	} else {
		r.interrupted = err == nil || ctx.Err() != nil
	}
	if r.interrupted && errors.Is(err, context.Canceled) {
		err = nil
	}
	return one, err
}
