package consensus

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// An only voter that can't resume campaigns early, unless the full timeout protects something.
func TestOnlyVoterStartsEarly(t *testing.T) {
	alone, learners, joint := testMembership(several, 1), testMembership(several, 3), testMembership(several, 3)
	learners.Configs = alone.Configs
	joint.Configs = append(joint.Configs, alone.Configs...)
	own := won(1, 1)
	crashed := func(m *codec.Membership) codec.LogState { return logOf(own, m, own.Leader) }
	later := codec.LogID{Leader: own.Leader, Index: 9}
	withSnapshot := func(st codec.LogState, m *codec.Membership) codec.LogState {
		st.Snapshot = codec.LogBase{ID: later, Membership: codec.MembershipRecord{ID: later, Membership: *m}}
		return st
	}
	for name, test := range map[string]struct {
		st     codec.LogState
		adjust func(*Config)
		early  bool
	}{
		"crashed as leader":         {st: crashed(alone), early: true},
		"crashed as candidate":      {st: logOf(asked(1, 1), alone), early: true},
		"crashed before its vote":   {st: logOf(codec.Vote{}, alone), early: true},
		"with learners":             {st: crashed(learners)},
		"within reach of peers":     {st: crashed(alone), adjust: func(c *Config) { c.Unreachable = false }},
		"alone by its snapshot":     {st: withSnapshot(crashed(joint), alone), early: true},
		"not alone by its snapshot": {st: withSnapshot(crashed(alone), joint)},
		"joint with other voters":   {st: crashed(joint)},
		"owes a lease":              {st: logOf(won(1, 2), alone, won(1, 2).Leader)},
		"lacks a committed entry":   {st: crashed(alone), adjust: func(c *Config) { c.Committed = later }},
		"restored from an old copy": {st: crashed(alone), adjust: func(c *Config) { c.Floor = MoreThanAny }},
		"without RestoreLeader":     {st: crashed(alone), adjust: func(c *Config) { c.RestoreLeader = false }},
		"with elections on request": {st: crashed(alone), adjust: func(c *Config) { c.Switches.NoElections = true }},
	} {
		cfg := testConfig(1)
		cfg.RestoreLeader, cfg.Unreachable = true, true
		if test.adjust != nil {
			test.adjust(&cfg)
		}
		c, err := New(cfg, test.st, 0)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var out Output
		c.Step(0, &Input{Kind: InputTick}, &out)
		if !test.early {
			want(t, name+": waits a full timeout", out.Deadline >= Instant(testTimeout), true)
			continue
		}
		want(t, name+": deadline", out.Deadline, Instant(testTimeout/10))
		c.Step(out.Deadline, &Input{Kind: InputTick}, &out)
		want(t, name+": role before its vote is durable", c.role, Candidate)
		c.Step(c.now, &Input{Kind: InputFlushed, Seq: out.Write.Seq}, &out)
		want(t, name+": role", c.role, Leader)
		want(t, name+": term", c.vote.Leader.Term, test.st.Vote.Leader.Term+1)
	}
}
