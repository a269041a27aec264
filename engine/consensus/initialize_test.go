package consensus

import (
	"errors"
	"math"
	"testing"

	"github.com/millrace/millrace/codec"
)

// Initialization writes the first entry, without a leader, and the node campaigns soon.
func TestInitialize(t *testing.T) {
	l := open(t, 2, codec.LogState{})
	want(t, "deadline before", l.step(Input{Kind: InputTick}).Deadline, Never)
	want(t, "membership before", l.c.Membership(), nil)
	m := testMembership(several, 3)
	out := l.step(Input{Kind: InputInitialize, Membership: m})
	want(t, "refused", out.Refused, false)
	encoded := codec.AppendEntry(nil, codec.AppendMembership(nil, m))
	want(t, "frame", out.Write.Frame, codec.FrameMeta{
		Group: testGroup, First: 1, Count: 1, Kind: codec.EntryMembership, Size: codec.FrameHeaderSize + len(encoded),
	})
	want(t, "membership at", l.c.Status().MemberAt, first)
	want(t, "role", l.c.role, Follower)
	if out.Deadline <= l.now || out.Deadline > l.now.Add(testTimeout) {
		t.Fatalf("deadline %v, want one in (0, %v]", out.Deadline, testTimeout)
	}
	m.Configs[0].Voters[0] = 99 // the core has its own copy
	want(t, "voter", l.c.Membership().Configs[0].Voters[0], 1)
	want(t, "again", l.step(Input{Kind: InputInitialize, Membership: testMembership(several, 3)}).Refused, true)
}

// The candidate may have died before it could send the first entry.
func TestInitializeAfterAVoteForAFounder(t *testing.T) {
	l := open(t, 1, codec.LogState{Vote: asked(1, 2)})
	out := l.step(Input{Kind: InputInitialize, Membership: testMembership(several, 3)})
	want(t, "refused", out.Refused, false)
	want(t, "vote", l.c.Vote(), asked(1, 2))
	want(t, "campaigns at once", l.c.early.wanted, false)
}

// Initialization is refused if it could overwrite something or the membership is invalid here.
func TestInitializeIsRefused(t *testing.T) {
	valid := testMembership(several, 3)
	invalid := testMembership(several, 3)
	invalid.Configs = nil
	for name, test := range map[string]struct {
		node codec.NodeID
		st   codec.LogState
		m    *codec.Membership
	}{
		"a vote for another cluster's node": {1, codec.LogState{Vote: asked(1, 9)}, valid},
		"a vote for itself":                 {1, codec.LogState{Vote: asked(1, 1)}, valid},
		"a log exists":                      {1, logOf(asked(1, 2), valid), valid},
		"no membership":                     {1, codec.LogState{}, nil},
		"invalid membership":                {1, codec.LogState{}, invalid},
		"not a member":                      {9, codec.LogState{}, valid},
	} {
		l := open(t, test.node, test.st)
		out := l.step(Input{Kind: InputInitialize, Membership: test.m})
		want(t, name, out.Refused, true)
		want(t, name+": write", out.Write.Seq, 0)
	}
}

// Only a leader accepts proposals.
func TestProposalsAreRefusedElsewhere(t *testing.T) {
	for name, l := range map[string]*testCore{
		"learner":  open(t, 1, codec.LogState{}),
		"follower": openOf(t, 1, one, won(1, 2)),
	} {
		want(t, name, l.propose(1, 100).Refused, true)
	}
	l := openOf(t, 1, one, codec.Vote{})
	l.campaign()
	want(t, "candidate", l.propose(1, 100).Refused, true)
	l.grant(2, l.c.vote)
	want(t, "leader", l.propose(1, 100).Refused, false)
}

// New reports faults in the configuration and the log.
func TestNewErrors(t *testing.T) {
	good := logOf(won(2, 2), testMembership(one, 3), by(1, 1), by(2, 2))
	damage := func(change func(*codec.LogState)) codec.LogState {
		st := logOf(won(2, 2), testMembership(one, 3), by(1, 1), by(2, 2))
		change(&st)
		return st
	}
	for name, st := range map[string]codec.LogState{
		"gap":                    damage(func(st *codec.LogState) { st.Frames[2].First = 4 }),
		"overlap":                damage(func(st *codec.LogState) { st.Frames[2].First = 2 }),
		"other group":            damage(func(st *codec.LogState) { st.Frames[1].Group = 8 }),
		"leaders go back":        damage(func(st *codec.LogState) { st.Frames[1].Leader = by(3, 3) }),
		"empty frame":            damage(func(st *codec.LogState) { st.Frames[2].Count = 0 }),
		"entry without a leader": damage(func(st *codec.LogState) { st.Frames[1].Leader = codec.LeaderID{} }),
		"vote too low":           damage(func(st *codec.LogState) { st.Vote = won(1, 1) }),
		"no membership":          damage(func(st *codec.LogState) { st.Memberships = nil }),
		"membership elsewhere":   damage(func(st *codec.LogState) { st.Memberships[0].ID.Index = 2 }),
		"invalid membership":     damage(func(st *codec.LogState) { st.Memberships[0].Membership.Configs = nil }),
		"membership of no frame": damage(func(st *codec.LogState) {
			st.Memberships = append(st.Memberships, codec.MembershipRecord{ID: at(2, 2, 3), Membership: *testMembership(one, 1)})
		}),
	} {
		if _, err := New(testConfig(1), st, 0); !errors.Is(err, ErrLogState) {
			t.Errorf("%s: %v, want %v", name, err, ErrLogState)
		}
	}
	for name, change := range map[string]func(*Config){
		"node":         func(cfg *Config) { cfg.Node = 0 },
		"no minimum":   func(cfg *Config) { cfg.ElectionTimeoutMin = 0 },
		"min is max":   func(cfg *Config) { cfg.ElectionTimeoutMax = cfg.ElectionTimeoutMin },
		"days":         func(cfg *Config) { cfg.ElectionTimeoutMax = 1e18 },
		"no heartbeat": func(cfg *Config) { cfg.HeartbeatInterval = 0 },
		"slow":         func(cfg *Config) { cfg.HeartbeatInterval = cfg.ElectionTimeoutMin/2 + 1 },
		"for ever":     func(cfg *Config) { cfg.HeartbeatInterval = math.MaxInt64 },
		"no bytes":     func(cfg *Config) { cfg.WindowBytesMax = 0 },
		"no frames":    func(cfg *Config) { cfg.WindowFramesMax = 0 },
	} {
		cfg := testConfig(1)
		change(&cfg)
		if _, err := New(cfg, good, 0); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: %v, want %v", name, err, ErrConfig)
		}
	}
	if _, err := New(testConfig(1), good, 0); err != nil {
		t.Errorf("good log: %v", err)
	}
}

// Exactly these cells of the dispatch tables are empty.
func TestDispatchTables(t *testing.T) {
	type cell struct {
		role Role
		kind uint8
	}
	emptyInputs := map[cell]bool{
		{Learner, uint8(InputTick)}: true, {Follower, uint8(InputTick)}: true,
		{Candidate, uint8(InputTick)}: true, {Leader, uint8(InputTick)}: true,
		{Learner, uint8(InputPeerDown)}: true, {Follower, uint8(InputPeerDown)}: true,
		{Candidate, uint8(InputPeerDown)}:   true,
		{Learner, uint8(InputSnapshotLost)}: true, {Follower, uint8(InputSnapshotLost)}: true,
		{Candidate, uint8(InputSnapshotLost)}: true,
		{Candidate, uint8(InputAnswered)}:     true, {Leader, uint8(InputAnswered)}: true,
		{Candidate, uint8(InputPeerEnded)}: true, {Leader, uint8(InputPeerEnded)}: true,
		{Learner, uint8(InputLeaseKeeper)}: true, {Follower, uint8(InputLeaseKeeper)}: true, {Candidate, uint8(InputLeaseKeeper)}: true,
		{Learner, uint8(InputUnreadable)}: true, {Follower, uint8(InputUnreadable)}: true, {Candidate, uint8(InputUnreadable)}: true,
	}
	emptyMessages := map[cell]bool{
		{Learner, uint8(codec.MessageVoteReply)}: true, {Leader, uint8(codec.MessageVoteReply)}: true,
		{Learner, uint8(codec.MessageAppendReply)}: true, {Follower, uint8(codec.MessageAppendReply)}: true,
		{Candidate, uint8(codec.MessageAppendReply)}:  true,
		{Learner, uint8(codec.MessageHeartbeatReply)}: true, {Follower, uint8(codec.MessageHeartbeatReply)}: true,
		{Candidate, uint8(codec.MessageHeartbeatReply)}: true,
		{Learner, uint8(codec.MessageTransferReply)}:    true, {Follower, uint8(codec.MessageTransferReply)}: true,
		{Candidate, uint8(codec.MessageTransferReply)}: true,
		{Candidate, uint8(codec.MessageReadReply)}:     true, {Leader, uint8(codec.MessageReadReply)}: true,
	}
	for role := range roleEnd { // handled by the engine; a complete snapshot arrives as an input
		for _, kind := range []codec.MessageKind{
			codec.MessageSnapshot, codec.MessageSnapshotReply, codec.MessageForward, codec.MessageForwardReply,
			codec.MessageLease, codec.MessageLeaseReply, codec.MessageCommitted, codec.MessageClock, codec.MessageClockReply,
			codec.MessageWithdraw, codec.MessageMemberData, codec.MessageForwardBatch, codec.MessageForwardBatchReply,
			codec.MessageGroups, codec.MessageGroupsReply, codec.MessageForwardQuery, codec.MessageEpochs,
		} {
			emptyMessages[cell{role, uint8(kind)}] = true
		}
	}
	for role := range roleEnd {
		for kind := range inputKindEnd {
			if got, want := inputTable[role][kind] == nil, emptyInputs[cell{role, uint8(kind)}]; got != want {
				t.Errorf("%v, input %d: empty %v, want %v", role, kind, got, want)
			}
		}
		for kind := codec.MessageVote; kind < codec.MessageKindEnd; kind++ {
			if got, want := messageTable[role][kind] == nil, emptyMessages[cell{role, uint8(kind)}]; got != want {
				t.Errorf("%v, %v: empty %v, want %v", role, kind, got, want)
			}
		}
		if messageTable[role][0] != nil {
			t.Errorf("%v takes messages of kind 0", role)
		}
		if timerTable[role] == nil {
			t.Errorf("%v has no timer cell", role)
		}
	}
}

// A node without a membership follows the second leader of a term, because only modes with several
// leaders have one. It still grants nothing that either mode forbids, and its vote never goes back.
func TestSecondLeaderOfATermWithoutMembership(t *testing.T) {
	l := open(t, 4, codec.LogState{})
	l.heartbeat(won(2, 1), codec.LogID{}, 0)
	l.flush()
	want(t, "refuses a candidate of the term", l.only(l.voteRequest(asked(2, 3), first).Now).Status, codec.StatusRefused)
	out := l.heartbeat(won(2, 3), codec.LogID{}, 0)
	want(t, "follows", l.only(out.AfterFlush).Status, codec.StatusOK)
	want(t, "vote", l.c.Status().Vote, won(2, 3))
	l.flush()
	want(t, "goes back", l.only(l.heartbeat(won(2, 1), codec.LogID{}, 0).Now).Status, codec.StatusRefused)
}

// A new cluster has no leader to wait for, unless elections are switched off.
func TestFirstCampaignNeedsNoTimeout(t *testing.T) {
	for _, off := range []bool{false, true} {
		c, err := New(testConfig(1), codec.LogState{}, 0)
		if err != nil {
			t.Fatal(err)
		}
		l := &testCore{t: t, c: c, node: 1}
		turn := c.cfg.HeartbeatInterval
		l.step(Input{Kind: InputInitialize, Membership: testMembership(one, 3), Timeout: turn})
		l.step(Input{Kind: InputSwitch, Switches: Switches{NoElections: off}})
		want(t, "questions before its turn", len(l.wait(turn).Now), 0)
		want(t, "asks in its turn", len(l.wait(1).Now) == 2, !off)
	}
}
