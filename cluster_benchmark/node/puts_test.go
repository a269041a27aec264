package node

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// TestOutcomeOfAFrame: puts of one frame are answered together, with what is known of all of them.
func TestOutcomeOfAFrame(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	unknown, refused := &engine.UnknownError{Cause: io.EOF}, &engine.NotLeaderError{Leader: engine.Node{ID: 2}}
	frames := []struct {
		errs []error
		want engine.Fate
	}{
		{[]error{nil, nil}, engine.FateDone},
		{[]error{refused, refused}, engine.FateNotDone},
		{[]error{nil, refused}, engine.FateUnknown},
		{[]error{refused, unknown}, engine.FateUnknown},
		{[]error{unknown, nil}, engine.FateUnknown},
		{[]error{nil, nil, nil}, engine.FateDone},
	}
	server := &member.Server{Listener: listener, Take: func(g *member.Guest, m member.Message) error {
		errs := frames[m.Body[0]].errs
		p := newPending(g, m.Number, len(errs))
		for i, err := range errs {
			p.answers[i](engine.Result{LogID: codec.LogID{Index: codec.Index(i + 1)}}, err)
		}
		return nil
	}}
	server.Serve()
	defer server.Close()
	c, err := member.Dial(t.Context(), listener.Addr().String(), member.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i, f := range frames {
		body, err := c.Call(t.Context(), kindPut, []byte{byte(i)}, true)
		if engine.FateOf(err) != f.want {
			t.Errorf("%v: %v, want %v", f.errs, err, f.want)
		}
		if applied, failure := readApplied(body, len(f.errs), nil); err == nil && (failure != nil || applied[1].LogID.Index != 2) {
			t.Errorf("%v: applied at %v, %v", f.errs, applied, failure)
		}
	}
}

// full is a replica without room, whose blocking calls wait until there is some.
type full struct {
	Replica
	room chan struct{}
}

func (full) ProposeAsync([]byte, func(engine.Result, error)) error { return engine.ErrBusy }

func (f full) Propose(_ context.Context, data []byte) (engine.Result, error) {
	<-f.room
	return engine.Result{LogID: codec.LogID{Index: codec.Index(data[0])}}, nil
}

// TestFullNodeDoesNotHoldUpTheLoop: while writes wait for room, an event loop serves other
// requests, and reuses its buffers.
func TestFullNodeDoesNotHoldUpTheLoop(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	node := full{room: make(chan struct{})}
	server := &member.Server{Listener: listener, Take: func(g *member.Guest, m member.Message) error {
		if m.Kind != kindPut {
			g.Answer(m.Number, nil, nil, 0)
			return nil
		}
		p := newPending(g, m.Number, 2)
		p.propose(node, []engine.Entry{{Data: m.Body[:1]}, {Data: m.Body[1:]}}, p.answers[:2], !g.OnLoop())
		return nil
	}}
	if err := server.StartLoops(1); err != nil {
		t.Fatal(err)
	}
	server.Serve()
	defer server.Close()
	c, err := member.Dial(t.Context(), listener.Addr().String(), member.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	answered := make(chan []engine.Result, 1)
	if _, err := c.Send(kindPut, []byte{7, 8}, func(m member.Message, _ error) {
		applied, _ := readApplied(m.Body, 2, nil)
		answered <- applied
	}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := c.Call(t.Context(), kindAsk, []byte("other"), false); err != nil {
			t.Error(err)
		}
	}
	close(node.room)
	if applied := <-answered; len(applied) != 2 || applied[0].LogID.Index != 7 || applied[1].LogID.Index != 8 {
		t.Errorf("applied at %+v, want 7 and 8", applied)
	}
}
