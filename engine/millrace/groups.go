package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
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

// eachGroup runs an action in the named group. With --group all, it runs the action in each group
// that has any of the members, or in all if none are given. least is the minimum number of the
// members that must exist. A failure in one group doesn't stop the others, and groups without a
// leader come last. A repeated command skips or confirms the finished groups.
func (c *cluster) eachGroup(ctx context.Context, members []string, least int, work func() error) error {
	if !c.allGroups {
		return work()
	}
	all, err := c.surveyAll(ctx)
	if err != nil {
		return err
	}
	unknown := slices.DeleteFunc(slices.Clone(members), func(name string) bool {
		return slices.ContainsFunc(all, func(s *survey) bool { return s.member(name) != nil })
	})
	if len(members)-len(unknown) < least {
		return noMember(unknown[0], all[0].best.Cluster)
	}
	var led, others []*survey
	for _, s := range all {
		if len(members) > 0 && !slices.ContainsFunc(members, func(name string) bool { return s.member(name) != nil }) {
			continue
		}
		if _, err := s.leader(); err == nil {
			led = append(led, s)
		} else {
			others = append(others, s)
		}
	}
	var failed error
	for _, s := range append(led, others...) {
		c.group = s.best.Group
		if err := work(); err != nil {
			failed = errors.Join(failed, fmt.Errorf("group %d: %w", c.group, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return failed
}
