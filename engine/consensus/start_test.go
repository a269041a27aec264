package consensus

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// An only voter campaigns early, unless the full timeout protects something. One that others could
// find waits for them to dial.
func TestOnlyVoterStartsEarly(t *testing.T) {
	alone, learners, joint := testMembership(several, 1), testMembership(several, 3), testMembership(several, 3)
	learners.Configs = alone.Configs
	joint.Configs = append(joint.Configs, alone.Configs...)
	own := won(1, 1)
	crashed := func(m *codec.Membership) codec.LogState { return logOf(own, m, own.Leader) }
	later := codec.LogID{Leader: own.Leader, Index: 9}
	const soon, redial = testTimeout / 10, testTimeout / 3
	withSnapshot := func(st codec.LogState, m *codec.Membership) codec.LogState {
		st.Snapshot = codec.LogBase{ID: later, Membership: codec.MembershipRecord{ID: later, Membership: *m}}
		return st
	}
	for name, test := range map[string]struct {
		st     codec.LogState
		adjust func(*Config)
		after  time.Duration // 0 for a full timeout, or -1 for at once
	}{
		"crashed as leader":         {st: crashed(alone), after: -1},
		"crashed as candidate":      {st: logOf(asked(1, 1), alone), after: soon},
		"crashed before its vote":   {st: logOf(codec.Vote{}, alone), after: soon},
		"with learners":             {st: crashed(learners), after: redial},
		"within reach of peers":     {st: crashed(alone), adjust: func(c *Config) { c.Unreachable = false }, after: redial},
		"alone by its snapshot":     {st: withSnapshot(crashed(joint), alone), after: soon},
		"not alone by its snapshot": {st: withSnapshot(crashed(alone), joint)},
		"joint with other voters":   {st: logOf(asked(1, 1), joint)},
		"owes a lease":              {st: logOf(won(1, 2), alone, won(1, 2).Leader)},
		"lacks a committed entry":   {st: crashed(alone), adjust: func(c *Config) { c.Committed = later }},
		"restored from an old copy": {st: crashed(alone), adjust: func(c *Config) { c.Floor = MoreThanAny }},
		"without RestoreLeader":     {st: crashed(alone), adjust: func(c *Config) { c.RestoreLeader = false }},
		"with elections on request": {st: logOf(asked(1, 1), alone), adjust: func(c *Config) { c.Switches.NoElections = true }},
	} {
		cfg := testConfig(1)
		cfg.RestoreLeader, cfg.Unreachable, cfg.RedialWait = true, true, redial
		if test.adjust != nil {
			test.adjust(&cfg)
		}
		c, err := New(cfg, test.st, 0)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var out Output
		c.Step(0, &Input{Kind: InputTick}, &out)
		if test.after == 0 {
			want(t, name+": waits a full timeout", out.Deadline >= Instant(testTimeout), true)
			continue
		}
		if test.after > 0 {
			want(t, name+": role at the start", c.role, Follower)
			want(t, name+": deadline", out.Deadline, Instant(test.after))
			c.Step(out.Deadline, &Input{Kind: InputTick}, &out)
		}
		want(t, name+": role before its vote is durable", c.role, Candidate)
		c.Step(c.now, &Input{Kind: InputFlushed, Seq: out.Write.Seq}, &out)
		want(t, name+": role", c.role, Leader)
		want(t, name+": term", c.vote.Leader.Term, test.st.Vote.Leader.Term+1)
	}
}
