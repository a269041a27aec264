package search

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/join"
)

// pair is two hosts that answer each other's requests after a millisecond.
type pair struct {
	t       *testing.T
	dir     string
	shared  map[string]*Shared
	joiners sync.Map // by the name of their file

	mu                       sync.Mutex
	requests, asking, atOnce int
}

func newPair(t *testing.T) *pair {
	return &pair{t: t, dir: t.TempDir(), shared: map[string]*Shared{"a": NewShared(), "b": NewShared()}}
}

func handshake(host string) codec.Handshake {
	return codec.Handshake{From: codec.NodeID(host[0]), Address: host, Incarnation: codec.Incarnation{host[0]}}
}

func (p *pair) note(asking int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests += max(asking, 0)
	p.asking += asking
	p.atOnce = max(p.atOnce, p.asking)
}

// open starts the joiner of a group on a host. The result says whether it has formed the group.
func (p *pair) open(host string, group codec.GroupID) *atomic.Bool {
	self, formed := handshake(host), new(atomic.Bool)
	ask := func(_ context.Context, address string, request []byte) (codec.Handshake, []byte, error) {
		p.note(1)
		defer p.note(-1)
		time.Sleep(time.Millisecond)
		q, err := join.ReadMessage(request)
		answer := join.Message{Group: group, State: new(join.State)} // as a host without the group
		if other, open := p.joiners.Load(fmt.Sprint(address, group)); open && err == nil {
			err = other.(*Joiner).Answer(&self, q.State, &answer)
		}
		return handshake(address), answer.Encode(), err
	}
	name := fmt.Sprint(host, group)
	j, err := New(Config{
		Self:    codec.Node{ID: self.From, Address: host, Incarnation: self.Incarnation},
		Entries: []string{"a", "b"}, Literal: true, Expect: 2, Group: group, File: filepath.Join(p.dir, name),
		Ask: ask, Log: slog.New(slog.DiscardHandler), Belongs: formed.Load, Shared: p.shared[host],
		Create: func(context.Context, codec.Membership) error { formed.Store(true); return nil },
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.joiners.Store(name, j)
	j.Start()
	p.t.Cleanup(j.Stop)
	return formed
}

// Hundreds of groups that wait for another host ask at a bounded rate, and don't delay one that can
// be formed.
func TestManyGroupsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiting, addresses, period = 400, 2, 5 * time.Second
		p := newPair(t)
		for group := range codec.GroupID(waiting) {
			p.open("a", group+2)
		}
		time.Sleep(period)
		p.mu.Lock()
		repeated, want := p.requests/addresses-waiting, int(period/repeatEvery)
		if repeated > want || repeated < want/2 || p.atOnce > askingMax*addresses {
			t.Errorf("%d repeated rounds and %d questions at once, want about %d and at most %d",
				repeated, p.atOnce, want, askingMax*addresses)
		}
		p.mu.Unlock()

		formed := p.open("a", waiting+2)
		time.Sleep(time.Second)
		p.open("b", waiting+2)
		time.Sleep(joinEvery)
		if !formed.Load() {
			t.Errorf("a group is not formed %v after its last host has opened it", joinEvery)
		}
	})
}
