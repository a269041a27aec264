package node

import (
	"encoding/binary"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine"
)

// mute is a node that answers no writes until it is told to, and may say that it leads.
func mute(t *testing.T, pause time.Duration, leads bool) (s *stream, owed chan func()) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	owed = make(chan func(), 100)
	server := &member.Server{Listener: listener, Take: func(g *member.Guest, m member.Message) error {
		number := m.Number
		switch status, err := binary.Append(nil, binary.LittleEndian, member.Status{Node: 1, Role: engine.RoleLeader, Term: 1, Leader: 1}); {
		case m.Kind == kindAsk:
			g.Answer(number, nil, nil, 0)
		case m.Kind == member.KindStatus && leads:
			g.Answer(number, status, err, 0)
		default:
			owed <- func() { g.Answer(number, nil, nil, 0) }
		}
		return nil
	}}
	server.Serve()
	r := newRemote(runA, nil, 1)
	r.pause, r.nodes = pause, []*peer{{remote: r, node: 1, address: listener.Addr().String()}}
	if err := r.routes[0].follow(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	r.looking.Go(r.routes[0].look)
	t.Cleanup(func() {
		err := r.Close()
		for len(owed) > 0 {
			(<-owed)()
		}
		if err = errors.Join(err, server.Close()); err != nil {
			t.Error(err)
		}
	})
	return r.routes[0].current.Load(), owed
}

func proposerOf(t *testing.T, s *stream) load.Proposer {
	t.Helper()
	q, err := s.queue(1)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// TestSilentNode: a node that owes answers and sends nothing is given up, with an unknown fate for
// what it owes; one that owes nothing may be silent for as long as it likes.
func TestSilentNode(t *testing.T) {
	t.Parallel()
	const pause = time.Millisecond
	s, _ := mute(t, pause, false)
	opened := time.Now()
	await(t, "many looks found nothing owed", func() bool { return time.Since(opened) > 2*silenceMax*pause })
	if !s.client.Open() {
		t.Error("given up although it owes nothing")
	}
	_, err := proposerOf(t, s).Propose(t.Context(), []byte("put"))
	if !errors.As(err, new(*contract.UnknownError)) || !errors.Is(err, errSilent) {
		t.Errorf("%v, want an unknown fate, since no answer came", err)
	}
}

// TestBrokenStream: puts on a connection that breaks say so; those after it are not taken, and
// there is another connection.
func TestBrokenStream(t *testing.T) {
	s, owed := mute(t, time.Hour, true)
	done := make(chan []error, 1)
	q := proposerOf(t, s)
	go func() { done <- propose(t, q, 4, make([]byte, 32)) }()
	answer := <-owed
	defer answer()
	cut := errors.New("cut off")
	s.client.Fail(cut)
	for _, err := range <-done {
		if !errors.Is(err, cut) && !errors.Is(err, errEnded) {
			t.Errorf("%v, want %v", err, cut)
		}
	}
	s.client.Close()
	if _, err := q.Propose(t.Context(), nil); !errors.Is(err, errEnded) {
		t.Errorf("afterwards: %v", err)
	}
	await(t, "there is a connection again", func() bool { next, err := s.remote.Proposer(); return err == nil && next != q })
}
