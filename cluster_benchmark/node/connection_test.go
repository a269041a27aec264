package node

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// dialNode connects to a node, which it claims for a run unless that is zero.
func dialNode(t *testing.T, address string, run safety.Run) *stream {
	t.Helper()
	s, err := newRemote(run, nil, 1).dial(t.Context(), &peer{address: address}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.client.Close)
	return s
}

// ask returns what is given, or why it is refused.
func ask(t *testing.T, s *stream, q question) (given, refused string) {
	t.Helper()
	reply, err := s.ask(t.Context(), q)
	if told := (*member.Error)(nil); errors.As(err, &told) {
		return "", told.Text
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(reply), ""
}

// frame returns a frame of puts.
func frame(kind codec.EntryKind, payloads ...string) []byte {
	return packed(codec.CompressionNone, kind, payloads...)
}

func packed(c codec.Compression, kind codec.EntryKind, payloads ...string) []byte {
	buf := make([]byte, codec.FrameHeaderSize)
	for _, p := range payloads {
		buf = codec.AppendEntry(buf, []byte(p))
	}
	f, err := codec.SealFrame(buf, codec.FrameMeta{Group: 1, Leader: codec.LeaderID{Term: 1, Node: 1}, First: 1, Count: uint32(len(payloads)), Kind: kind}, c)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return f.Bytes()
}

var runA, runB = safety.Run{1}, safety.Run{2}

// TestBrokenProtocol: a client that breaks it is disconnected, and the node serves others as
// before.
func TestBrokenProtocol(t *testing.T) {
	t.Parallel()
	_, addresses := startNodes(t, 1, setting.StoreMemory)
	good := frame(codec.EntryNormal, "put")
	for name, bad := range map[string]struct {
		claims bool
		kind   member.Kind
		body   []byte
	}{
		"not a question":       {false, kindAsk, []byte("{")},
		"an answer":            {false, member.Done, []byte("x")},
		"puts without a claim": {false, kindPut, good},
		"a frame that is none": {true, kindPut, []byte("no frame")},
		"a frame and more":     {true, kindPut, append(bytes.Clone(good), 0)},
		"a session's entries":  {true, kindPut, frame(codec.EntrySession, "put")},
		"a compressed frame":   {true, kindPut, packed(codec.CompressionZstd, codec.EntryNormal, string(make([]byte, 60<<20)))},
	} {
		run := safety.Run{}
		if bad.claims {
			run = runA
		}
		if _, err := dialNode(t, addresses[0], run).client.Call(t.Context(), bad.kind, bad.body, false); !errors.As(err, new(*member.ConnectionError)) {
			t.Errorf("%s: %v, want the end of the connection", name, err)
		}
	}
	if given, refused := ask(t, dialNode(t, addresses[0], safety.Run{}), question{Ask: askAbout}); !strings.Contains(given, `"node":1`) {
		t.Errorf("afterwards: %s, %s", given, refused)
	}
}

func TestRefusedQuestions(t *testing.T) {
	t.Parallel()
	_, addresses := startNodes(t, 1, setting.StoreMemory)
	idle, claimed := dialNode(t, addresses[0], safety.Run{}), dialNode(t, addresses[0], runA)
	for _, c := range []struct {
		of   *stream
		q    question
		want string
	}{
		{idle, question{Ask: askBegin}, `"begin" of a run that has not claimed node 1`},
		{claimed, question{Ask: "weather"}, `question "weather" to node 1, which does not know it`},
		{claimed, question{Ask: askState}, "node 1 has not applied the begin of the run"},
		{claimed, question{Ask: askAct, Act: &target.Act{Do: target.ActLook}}, "was not started for it"},
		{claimed, question{Ask: askProfile}, "was not started for it"},
	} {
		if given, refused := ask(t, c.of, c.q); given != "" || !strings.Contains(refused, c.want) {
			t.Errorf("%s: %q, %q, want %q", c.q.Ask, given, refused, c.want)
		}
	}
}

// TestOneRunAtATime: a node is one run's as long as any of its connections lasts, and free as soon
// as the last one is closed.
func TestOneRunAtATime(t *testing.T) {
	t.Parallel()
	_, addresses := startNodes(t, 1, setting.StoreMemory)
	first, second := dialNode(t, addresses[0], runA), dialNode(t, addresses[0], runA)
	claim := func() error {
		s, err := newRemote(runB, nil, 1).dial(t.Context(), &peer{address: addresses[0]}, nil)
		if err == nil {
			s.client.Close()
		}
		return err
	}
	if err := claim(); err == nil || !strings.Contains(err.Error(), "node 1 is in use by another run, from 127.0.0.1:") {
		t.Errorf("another run: %v", err)
	}
	first.client.Close()
	second.client.Close()
	if err := claim(); err != nil {
		t.Errorf("the node is not free: %v", err)
	}
}

// TestPortOfPeers: the address of a node's port for peers is refused with the reason.
func TestPortOfPeers(t *testing.T) {
	t.Parallel()
	nodes, _ := startNodes(t, 1, setting.StoreMemory)
	_, err := Describe(t.Context(), []string{nodes[0].About().Peers}, "")
	if err == nil || !strings.Contains(err.Error(), "want a node's port for clients, not that for peers") {
		t.Errorf("the peers' port: %v", err)
	}
}
