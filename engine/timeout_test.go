package engine_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// bank is a cluster of the manual's payments. Its tests write on a follower.
type bank struct {
	*testbed.Cluster
	t            *testing.T
	states       map[engine.NodeID]*payments
	leader, node *engine.Raft
}

func openBank(t *testing.T) *bank {
	b := &bank{t: t, states: map[engine.NodeID]*payments{}}
	b.Cluster = testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true, Cables: true,
		Adjust: func(cfg *engine.Config) { cfg.EntryTime = time.Minute },
		Machine: func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
			b.states[id] = &payments{receipts: map[string]receipt{}}
			return b.states[id], testbed.NewRegister()
		},
	})
	b.leader, b.node = b.Follower()
	return b
}

// delayWrites holds back what the follower forwards, for twice as long as a hurried caller waits.
func (b *bank) delayWrites() {
	time.Sleep(time.Second) // until the stream is idle
	time.AfterFunc(200*time.Millisecond, b.Cables.Delay(b.node.NodeID(), b.leader.NodeID()))
}

func (b *bank) hurried() context.Context {
	ctx, cancel := context.WithTimeout(b.t.Context(), 100*time.Millisecond)
	b.t.Cleanup(cancel)
	return ctx
}

// total reads linearizably.
func (b *bank) total() int {
	b.t.Helper()
	if _, err := b.leader.EnsureLinearizable(b.t.Context()); err != nil {
		b.t.Fatal(err)
	}
	state := b.states[b.leader.NodeID()]
	state.mu.Lock()
	defer state.mu.Unlock()
	return state.total
}

func (b *bank) wantInTheEnd(total int) {
	b.t.Helper()
	time.Sleep(5 * time.Second)
	if got := b.total(); got != total {
		b.t.Errorf("the total is %d, want %d", got, total)
	}
}

// order is a payment that expires in an hour.
func order(id string, amount int) []byte {
	return fmt.Append(nil, id, " ", time.Now().Add(time.Hour).Unix(), " ", amount)
}

func TestGuideKeepsTheCallGoing(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := openBank(t)
		pool := engine.NewSessionPool(b.node)
		defer pool.Close(t.Context())
		teller := &teller{pool: pool, running: make(chan struct{}, 1)}
		for i, id := range []string{"a", "b"} {
			b.delayWrites()
			p, err := teller.start(order(id, 10))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := p.wait(b.hurried()); err != errPending {
				t.Fatalf("a delayed payment ended with %v, want it pending", err)
			}
			if _, err := teller.start(order("one-too-many", 1)); !errors.Is(err, engine.ErrBusy) {
				t.Errorf("a payment beyond the bound got %v, want ErrBusy", err)
			}
			want := fmt.Sprint("total ", 10*(i+1))
			if result, err := p.wait(t.Context()); err != nil || string(result.Data) != want {
				t.Errorf("the payment ended with %q, %v, want %q", result.Data, err, want)
			}
		}
		b.wantInTheEnd(20)
	})
}

func TestGuideRepeatsUnderTheSerial(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := openBank(t)
		s, err := b.node.OpenSession(t.Context(), engine.Forwarding())
		if err != nil {
			t.Fatal(err)
		}
		b.delayWrites()
		_, err = s.Do(b.hurried(), order("first", 10))
		serial := openSerial(err)
		if serial == 0 {
			t.Fatalf("a delayed payment ended with %v, want an open command", err)
		}
		// A second caller repeats it meanwhile, and must not hear that it had no effect.
		second := make(chan error, 1)
		time.AfterFunc(10*time.Millisecond, func() {
			_, err := repeat(b.hurried(), s, serial, order("second", 10))
			second <- err
		})
		defer func() {
			if err := <-second; engine.FateOf(err) != engine.FateUnknown {
				t.Errorf("the second caller got %v, want an unknown outcome", err)
			}
		}()
		// A real retry has the same data. Another ID shows that it is the session that pays only
		// once.
		result, err := repeat(t.Context(), s, serial, order("retry", 10))
		if reused, is := err.(*engine.SerialReusedError); !is || string(reused.Result) != "total 10" {
			t.Errorf("the retry ended with %q, %v, want the first command's total 10", result.Data, err)
		}
		b.wantInTheEnd(10)
	})
}

func TestGuideRemembersIDs(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := openBank(t)
		write := engine.Proposal{Data: order("a", 10), Forward: true}
		send := func(want string) {
			t.Helper()
			result, err := b.leader.Submit(t.Context(), write)
			if err != nil || string(result.Data) != want {
				t.Errorf("got %q, %v, want %q", result.Data, err, want)
			}
		}
		b.delayWrites()
		if _, err := b.node.Submit(b.hurried(), write); engine.FateOf(err) != engine.FateUnknown {
			t.Fatalf("a delayed payment ended with %v, want an unknown outcome", err)
		}
		send("total 10")
		b.wantInTheEnd(10)
		send("total 10")

		state := b.states[b.leader.NodeID()]
		state.mu.Lock()
		defer state.mu.Unlock()
		expires := state.receipts["a"].expires
		if got := state.pay(expires.Add(time.Second), "a", expires, 10); got != "expired" {
			t.Errorf("a copy after the expiry got %q", got)
		}
		if state.total != 10 || len(state.receipts) != 0 {
			t.Errorf("after the expiry: total %d and receipts %v, want 10 and none", state.total, state.receipts)
		}
	})
}

// TestReadIsFinalOnlyAfterTheSession: a delayed command overtakes a read, but not the end of its
// session.
func TestReadIsFinalOnlyAfterTheSession(t *testing.T) {
	for name, want := range map[string]int{"given up": 10, "closed": 0} {
		t.Run(name, func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				b := openBank(t)
				s, err := b.node.OpenSession(t.Context(), engine.Forwarding())
				if err != nil {
					t.Fatal(err)
				}
				b.delayWrites()
				_, err = s.Do(b.hurried(), order("a", 10))
				err = s.GiveUp(openSerial(err))
				if name == "closed" {
					err = errors.Join(err, testbed.Resume(t, b.leader, s.State()).Close(t.Context()))
				}
				if err != nil || b.total() != 0 {
					t.Fatalf("got %v and the total %d, want the payment still on its way", err, b.total())
				}
				b.wantInTheEnd(want)
			})
		})
	}
}
