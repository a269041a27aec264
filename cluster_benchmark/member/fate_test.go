package member

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/millrace/millrace/engine"
)

// lossyProxy is a proxy for a node that drops the answer to the first write.
func lossyProxy(t *testing.T, n *running) *Client {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Listener: l, Take: func(_ *Guest, m Message) error {
		r, err := readRequest(&m)
		if err != nil {
			t.Error(err)
			return err
		}
		if _, err := n.call(longContext(t), m.Kind, *r); err != nil {
			t.Error(err)
		}
		return errors.New("the answer is lost")
	}}
	s.Serve()
	t.Cleanup(func() { _ = s.Close() })
	c, err := Dial(longContext(t), l.Addr().String(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestSessions: a retry after a lost answer returns the outcome of the first attempt. It writes
// twice only with the planted bug.
func TestSessions(t *testing.T) {
	t.Parallel()
	for fault, want := range map[Fault][]uint64{"": {5, 6}, FaultForgetSession: {5, 5, 6}} {
		t.Run(string(fault), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, func(cfg *Config) { cfg.Fault = fault })
			leader, follower := c.leader()
			session, err := leader.OpenSession(longContext(t))
			c.must(err)
			if _, err := session.Append(longContext(t), lossyProxy(t, leader), 5); engine.FateOf(err) != engine.FateUnknown {
				t.Fatalf("the answer is lost: %v", err)
			}
			gone := leader.dial()
			gone.Close()
			if _, err := session.Retry(longContext(t), gone); engine.FateOf(err) != engine.FateUnknown {
				t.Errorf("a retry that was not sent says nothing of the first attempt: %v", err)
			}
			place, err := session.Retry(longContext(t), follower.Client)
			if c.must(err); place != uint32(len(want)-1) {
				t.Errorf("place %d, want %d", place, len(want)-1)
			}
			_, err = session.Append(longContext(t), leader.Client, 6)
			c.must(err)
			if got := c.awaitEqualStates().list; !slices.Equal(got, want) {
				t.Errorf("%v, want %v", got, want)
			}
		})
	}
}

// TestReadWithoutQuorum: with the planted bug, even a node outside any cluster answers reads.
func TestReadWithoutQuorum(t *testing.T) {
	t.Parallel()
	cfg := configured(t, 1)
	honest := start(t, cfg)
	if _, err := honest.Length(longContext(t), ReadOnLeader); engine.ClassOf(err) != engine.ClassLeader {
		t.Errorf("%v, want a refusal", err)
	}
	honest.cfg.Fault = FaultReadWithoutQuorum
	n := honest.restart()
	for _, way := range []Way{ReadOnLeader, ReadByLease, ReadOnFollower, ReadStale} {
		if _, err := n.Length(longContext(t), way); err != nil {
			t.Errorf("%v: %v", way, err)
		}
	}
}

// TestAcknowledgeEarly: an isolated leader acknowledges writes only with the planted bug, and only
// until it steps down.
func TestAcknowledgeEarly(t *testing.T) {
	t.Parallel()
	for _, fault := range []Fault{"", FaultAcknowledgeEarly} {
		t.Run(string(fault), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, func(cfg *Config) { cfg.Fault = fault })
			leader, _ := c.leader()
			_, err := leader.Append(longContext(t), WriteOnLeader, 1)
			if engine.FateOf(err) != engine.FateDone {
				t.Fatal(err)
			}
			for _, n := range c.nodes[1:] {
				if n != leader {
					n.stop()
				}
			}
			_, err = leader.Append(longContext(t), WriteOnLeader, 2)
			done := engine.FateOf(err) == engine.FateDone
			if late := engine.ClassOf(err) == engine.ClassLeader; !late && done != (fault != "") {
				t.Errorf("fault %q: %v", fault, err)
			}
		})
	}
}

// TestBadRequests: a client that sends one loses the connection, and no other client does.
func TestBadRequests(t *testing.T) {
	t.Parallel()
	n := start(t, configured(t, 1))
	status, err := new(request).bytes()
	if err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string]struct {
		kind Kind
		body []byte
	}{
		"an answer":        {Done, status},
		"no kind":          {0, status},
		"an unknown kind":  {99, status},
		"half a request":   {KindStatus, status[:5]},
		"more behind it":   {KindStatus, append(slices.Clone(status), 1)},
		"no membership":    {KindInitialize, status},
		"a bad membership": {kindAdd, append(slices.Clone(status), 1, 2, 3)},
	} {
		c := n.dial()
		if _, err := c.Call(longContext(t), bad.kind, bad.body, false); !errors.As(err, new(*ConnectionError)) {
			t.Errorf("%s: %v, want the end of the connection", name, err)
		}
		if s, err := n.Status(longContext(t)); err != nil || s.Node != 1 {
			t.Fatalf("after %s: %+v, %v", name, s, err)
		}
	}
}

// FuzzRequest: every request that the server accepts is one that a client could have encoded.
func FuzzRequest(f *testing.F) {
	for k, r := range map[Kind]request{
		kindAppend:     {fields: fields{Millis: 1, Way: WriteInSession, Value: 3, Session: 4, Serial: 5}},
		KindInitialize: {nodes: engine.NewMembership(engine.Node{ID: 1, Address: "a:1"}, engine.Node{ID: 2, Address: "b:2"})},
		kindExport:     {dir: "exports/1"},
	} {
		body, err := r.bytes()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(Message{Number: 7, Kind: k, Body: body}.Append(nil))
		body[binary.Size(r.Millis)+binary.Size(r.Way)] = 1 // the unused field
		k, body = addressed(9, k, body)
		f.Add(Message{Number: 7, Kind: k, Body: body}.Append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := NewReader(bytes.NewReader(b)).Next()
		if err != nil {
			return
		}
		r, err := readRequest(&m)
		if err != nil {
			return
		}
		body, err := r.bytes()
		if err != nil {
			t.Fatalf("%x is taken for %+v: %v", b, r, err)
		}
		unused := binary.Size(r.Millis) + binary.Size(r.Way) // a reader ignores this field
		copy(body[unused:unused+4], m.Body[unused:])
		k, body := addressed(r.group, m.Kind, body)
		if !bytes.HasPrefix(b, Message{Number: m.Number, Kind: k, Body: body}.Append(nil)) {
			t.Errorf("%x is taken for %+v, and written as %x", b, r, body)
		}
	})
}
