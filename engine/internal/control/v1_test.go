package control

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
)

// meaning returns the control message in any packet, or the VoteInfo of a vote reply.
func meaning(p *codec.Packet) any {
	m := &p.Message
	if Is(m) {
		return Decode(p)
	}
	switch m.Kind {
	case codec.MessageVote: // its receiver needs no ClusterProbe, so the package has no decoder
		return ClusterProbe{Sender: m.Vote.Leader, Mode: m.Mode, Fingerprint: VoteInfoOf(m).Fingerprint, LastLog: m.Log, SentAt: m.Stamp}
	case codec.MessageVoteReply:
		return VoteInfoOf(m)
	case codec.MessageForward:
		proposal, _ := codec.ReadForward(p.Data.Payload())
		p.Node = proposal.IfLeader.Node
		query, _ := DecodeRemovalQuery(p)
		return query
	}
	answer, _ := DecodeRemovalAnswer(p, m.Stream)
	return answer
}

func bytesOf(p *codec.Packet) []byte {
	return append(codec.AppendMessage(nil, &p.Message, len(p.Body())), p.Body()...)
}

// TestGolden: each sample in testdata/v1.golden was sent by version 0.4. It must keep its meaning,
// its bytes and its stream.
func TestGolden(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("testdata/v1.golden")
	if err != nil {
		t.Fatal(err)
	}
	for sample := range strings.SplitSeq(strings.TrimSpace(string(file)), "\n\n") {
		text, sent, _ := strings.Cut(sample, "\n")
		stream, encoded, _ := strings.Cut(sent, " ")
		want, err := hex.DecodeString(encoded)
		if err != nil {
			t.Fatal(err)
		}
		p, _, err := codec.ReadMessage(want, len(want))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		decoded := meaning(&p)
		if got := fmt.Sprintf("%T%+[1]v", decoded); got != text {
			t.Errorf("decoded\n%s\nwant\n%s", got, text)
		}
		lane := codec.LaneControl
		switch m := decoded.(type) {
		case Message:
			lane, p = Encode(GroupOf(&p.Message), 9, m)
		case VoteInfo:
			p.Message.Stream, p.Message.Commit = 0, 0
			m.AddTo(&p.Message)
		}
		if got := bytesOf(&p); !bytes.Equal(got, want) || lane.String() != stream {
			t.Errorf("%s is encoded as\n%v %x\nwant\n%s", text, lane, got, sent)
		}
	}
}

// TestUnknownMessagesAreIgnored: a newer version may send them.
func TestUnknownMessagesAreIgnored(t *testing.T) {
	t.Parallel()
	_, newTopic := withTopic(1, 200, false, codec.Message{})
	_, newSubtype := encodeEpoch(1, 200, Epoch{}, codec.LogID{})
	_, shortTrace := withData(1, topicTrace, 1, []byte{1})
	_, longTrace := Encode(1, 2, TraceContext{State: strings.Repeat("x", TraceStateMax+1)})
	for i, p := range []codec.Packet{newTopic, newSubtype, shortTrace, longTrace} {
		if m := Decode(&p); m != nil || !Is(&p.Message) || GroupOf(&p.Message) != 1 {
			t.Errorf("packet %d of group %d is decoded as %+v", i, GroupOf(&p.Message), m)
		}
	}
}

// TestMessagesOfNewerLevels checks their meaning, and that every peer may be sent them.
func TestMessagesOfNewerLevels(t *testing.T) {
	t.Parallel()
	leader := codec.LeaderID{Term: 7, Node: 3}
	for _, m := range []Message{
		Announce{Level: 2}, Announce{Level: 200, WantsReply: true},
		LeaseTerms{Leader: leader, Duration: 1e9, Token: 5}, Committed{Entry: codec.LogID{Leader: leader, Index: 9}},
		LeaseAck{Leader: leader, Token: 5, Kept: true}, LeaseAck{Leader: leader, Token: 6},
		Withdraw{Proposal: 7}, MemberData{Data: "east"},
		ForwardQuery{Query: Query{Number: 7, SentAt: 9}, Outcomes: 2},
	} {
		lane, sent := Encode(4, 9, m)
		p, _, err := codec.ReadMessage(bytesOf(&sent), 1<<10)
		if err != nil || !Is(&p.Message) || GroupOf(&p.Message) != 4 || Decode(&p) != m {
			t.Errorf("%+v arrives as %+v, %v", m, Decode(&p), err)
		}
		if kind := p.Message.Kind; kind.Level() != codec.LevelMin || kind.Lane() != lane {
			t.Errorf("%+v is a %v of level %d on the %v stream", m, kind, kind.Level(), lane)
		}
	}
}

func TestStateCheckKeepsItsFields(t *testing.T) {
	t.Parallel()
	sent := StateCheck{Step: StateMayVary, First: 5, Last: 8, Record: 9, Loaded: 1 << 46, Latest: 1 << 47, Sum: 1<<31 + 1, LatestSum: 1<<31 + 2}
	if _, p := sent.encode(3); Decode(&p) != sent {
		t.Errorf("%+v arrives as %+v", sent, Decode(&p))
	}
}
