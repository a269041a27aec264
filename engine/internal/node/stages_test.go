package node

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/clock"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// TestStageOfTheNetwork matches frames with their acknowledgements, through everything that can
// happen to a connection.
func TestStageOfTheNetwork(t *testing.T) {
	t.Parallel()
	var told []contract.StageTime
	in, err := pipeline.NewIntake(pipeline.IntakeConfig{Sampling: pipeline.Sampling{
		Observe: func(st contract.StageTime) { told = append(told, st) }, Interval: time.Nanosecond,
	}})
	if err != nil {
		t.Fatal(err)
	}
	leader := codec.LeaderID{Term: 1, Node: 1}
	vote := codec.Vote{Leader: leader, Committed: true}
	var s Stages
	now := clock.New(nil)
	submit := func(first codec.Index) codec.FrameMeta {
		if err := in.SubmitAsync(context.Background(), &pipeline.Proposal{Data: nil}, func(contract.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		meta := codec.FrameMeta{Leader: leader, Kind: codec.EntryNormal, First: first, Count: 1, Size: codec.FrameHeaderSize, HeaderOnly: true}
		s.Submitted(meta, in.Take(nil)[0].Traces())
		return meta
	}
	send := func(to codec.NodeID, meta codec.FrameMeta) {
		p := codec.Packet{Node: to}
		if !meta.IsZero() {
			p.Frame = codec.HeaderFrame(meta)
		}
		s.Sent([]codec.Packet{p}, now)
	}
	answer := func(from codec.NodeID, index codec.Index, change func(*codec.Message)) {
		m := codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusOK, Vote: vote, Log: codec.LogID{Leader: leader, Index: index}}
		if change != nil {
			change(&m)
		}
		s.answered(&codec.Packet{Node: from, Message: m}, vote, now.Now())
	}
	want := func(what string, peers ...codec.NodeID) {
		t.Helper()
		var got []codec.NodeID
		for _, st := range told {
			if st.Stage == contract.StageNetwork {
				got = append(got, st.Peer)
			}
		}
		if !slices.Equal(got, peers) {
			t.Errorf("%s: answers of %v, want %v", what, got, peers)
		}
		told = nil
	}
	one, two, three := submit(1), submit(2), submit(3)
	send(2, one)
	send(2, two)
	send(3, one)
	send(2, codec.FrameMeta{})
	send(2, codec.FrameMeta{Leader: leader, Kind: codec.EntryNormal, First: 9, Count: 1, Size: codec.FrameHeaderSize, HeaderOnly: true})
	want("sending")
	answer(2, 0, nil)
	answer(2, 2, func(m *codec.Message) { m.Status = codec.StatusConflict })
	answer(2, 2, func(m *codec.Message) { m.Vote.Leader.Term++ })
	answer(2, 2, func(m *codec.Message) { m.Kind = codec.MessageHeartbeatReply })
	want("what acknowledges nothing")
	answer(3, 1, nil)
	answer(2, 2, nil)
	answer(2, 2, nil)
	want("an answer for each, and one for two", 3, 2, 2)
	send(2, two)
	send(2, three)
	send(2, two) // a stream that begins anew
	send(2, three)
	answer(2, 3, nil)
	want("frames that are sent again", 2, 2)
	send(2, three)
	s.Read(&replica.Inbox{Downs: []codec.NodeID{2}}, vote, now.Now())
	answer(2, 3, nil)
	want("a lane that broke")
	send(2, three)
	s.Committed(3)
	send(3, three)
	answer(2, 3, nil)
	answer(3, 3, nil)
	want("a peer that answers after the commit, and one that is sent it then", 2)
	s.End()
}
