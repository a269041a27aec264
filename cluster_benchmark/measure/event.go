package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// play starts the event of the scenario, if any, and returns what ends it: once the target is
// restored, the result has what happened. An event that had not happened is no fault in an
// interrupted run.
func (j *Job) play(t target.Target) (end func(*result.Result)) {
	if j.Scenario.Event == "" {
		return func(*result.Result) {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var events []result.Event
	var err error
	done := make(chan struct{})
	// Goroutine: plays the scenario's event; ends with the measured time.
	go func() {
		defer close(done)
		if j.Scenario.Event == setting.EventStall {
			events, err = target.Stall(ctx, result.Seconds(j.Duration), t.Replicas())
			return
		}
		events, err = t.(target.Eventful).Play(ctx, result.Seconds(j.Duration))
	}()
	return func(one *result.Result) {
		cancel()
		<-done
		one.Events = events
		if err != nil && one.Invalid == "" && !(one.Interrupted && errors.Is(err, target.ErrOver)) {
			one.Invalid = fmt.Sprintf("event %s: %v", j.Scenario.Event, err)
		}
	}
}

// eventIntervals is the least number of intervals with an event, so that most lie wholly before,
// during or after it.
const eventIntervals = 100

// interval returns the length of the intervals of the series, 0 for the default.
func (j *Job) interval() time.Duration {
	if j.Scenario.Event == "" {
		return 0
	}
	return load.Interval(result.Seconds(j.Duration), eventIntervals)
}
