package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/engine"
)

// groupOrAll is the flag --group of commands that can change all groups at once.
type groupOrAll struct {
	pflag.Value
	all *bool
}

func (g groupOrAll) Set(text string) error {
	if *g.all = text == "all"; *g.all {
		return nil
	}
	if err := g.Value.Set(text); err != nil {
		return fmt.Errorf("%w, or all", err)
	}
	return nil
}

// acceptsAll lets a command take --group all. addFlags must have been called.
func (c *cluster) acceptsAll(cmd *cobra.Command) {
	f := cmd.Flags().Lookup("group")
	f.Value, f.Usage = groupOrAll{f.Value, &c.allGroups}, "`ID` of the group, if the program has several, or all for every group"
}

// eachGroup runs an action in the named group, or with --group all in each of [cluster.groupsWith]. A
// failure in one group doesn't stop the others. A repeated command skips or confirms the finished groups.
func (c *cluster) eachGroup(ctx context.Context, members []string, least int, work func() error) error {
	if !c.allGroups {
		return work()
	}
	groups, failed := c.groupsWith(ctx, members, least)
	for _, c.group = range groups {
		if err := work(); err != nil {
			failed = errors.Join(failed, fmt.Errorf("group %d: %w", c.group, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return failed
}

// groupsAtOnce is how many groups change their members at once. They mostly wait for round trips and
// syncs, which they then share.
const groupsAtOnce = 32

// inGroups runs an action in several groups at once, each with a cluster of its own, and shows their
// common progress. The first group goes alone, since a mistake in the command usually shows there. It
// yields each action's error in the order of the groups. After an interrupt, or once the caller has
// stopped, no further action begins.
func (c *cluster) inGroups(
	ctx context.Context, stderr io.Writer, what string, groups []engine.GroupID, atOnce int, work func(i int, in *cluster) error,
) iter.Seq2[int, error] {
	return func(yield func(int, error) bool) {
		progress := &groupsProgress{total: len(groups)}
		results := make([]chan error, len(groups))
		for i := range results {
			results[i] = make(chan error, 1)
		}
		var taken atomic.Int64 // the last position
		var workers sync.WaitGroup
		defer workers.Wait()
		defer taken.Store(int64(len(groups)))
		run := func(i int) {
			if ctx.Err() != nil && i > 0 {
				close(results[i])
				return
			}
			in := c.inGroup(groups[i])
			in.show = progress.displayFor(groups[i])
			results[i] <- work(i, in)
			progress.finishGroup()
		}
		runRest := func() {
			for i := int(taken.Add(1)); i < len(groups); i = int(taken.Add(1)) {
				run(i)
			}
		}
		for i, result := range results {
			switch i {
			case 0:
				// Goroutine: works on the first group; awaited above.
				workers.Go(func() { run(0) })
			case 1:
				for range atOnce {
					// Goroutine: works on one group after another; awaited above.
					workers.Go(runRest)
				}
			}
			// The display must end before the caller prints.
			end := startProgress(stderr, what, progress.String)
			err, began := <-result
			end()
			if !began {
				yield(i, errors.New("interrupted before this group; repeat the command to continue"))
				return
			}
			if !yield(i, err) {
				return
			}
		}
	}
}

// groupsWith returns the groups that have any of the members, or all if none are given. least is the
// minimum number of the members that must exist. Groups without a leader come last.
func (c *cluster) groupsWith(ctx context.Context, members []string, least int) ([]engine.GroupID, error) {
	all, err := c.surveyAll(ctx)
	if err != nil {
		return nil, err
	}
	unknown := slices.DeleteFunc(slices.Clone(members), func(name string) bool {
		return slices.ContainsFunc(all, func(s *survey) bool { return s.member(name) != nil })
	})
	if len(members)-len(unknown) < least {
		return nil, noMember(unknown[0], all[0].best.Cluster)
	}
	var led, others []engine.GroupID
	for _, s := range all {
		if len(members) > 0 && !slices.ContainsFunc(members, func(name string) bool { return s.member(name) != nil }) {
			continue
		}
		if _, err := s.leader(); err == nil {
			led = append(led, s.best.Group)
		} else {
			others = append(others, s.best.Group)
		}
	}
	return append(led, others...), nil
}
