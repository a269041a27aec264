package target

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec/contract"
)

// TestWakeCountsEveryPut: whatever the call, each put is answered once and counted once.
func TestWakeCountsEveryPut(t *testing.T) {
	target, _ := open(t, setting.CeilingWake, setting.Scenario{Nodes: 3})
	var clients, answers sync.WaitGroup
	for range 4 {
		p, err := target.Proposer()
		if err != nil {
			t.Fatal(err)
		}
		clients.Go(func() {
			for n := range 50 {
				answers.Add(1)
				if err := p.ProposeAsync(nil, func(_ contract.Result, err error) {
					if err != nil {
						t.Errorf("an answer of %v", err)
					}
					answers.Done()
				}); err != nil {
					t.Error(err)
					answers.Done()
				}
				if results, err := p.ProposeBatch(t.Context(), make([][]byte, n%3)); err != nil || len(results) != n%3 {
					t.Errorf("%d results, %v, want %d", len(results), err, n%3)
				}
			}
		})
	}
	clients.Wait()
	answers.Wait()
	if c := target.Counters(); c.Entries != 4*(50+49) || c.Frames == 0 || c.Frames > 400 {
		t.Errorf("%d puts in %d frames, want %d in at most 400", c.Entries, c.Frames, 4*(50+49))
	}
	if err := target.Close(); err != nil {
		t.Error(err)
	}
}

// TestWakeEnds: Close answers what waits, and nothing is taken after it.
func TestWakeEnds(t *testing.T) {
	target, _ := open(t, setting.CeilingWake, setting.Scenario{Nodes: 3})
	p, err := target.Proposer()
	if err != nil {
		t.Fatal(err)
	}
	held, release := make(chan struct{}), make(chan struct{})
	if err := p.ProposeAsync(nil, func(contract.Result, error) { close(held); <-release }); err != nil {
		t.Fatal(err)
	}
	<-held
	var answered atomic.Int32
	for range 10 {
		if err := p.ProposeAsync(nil, func(contract.Result, error) { answered.Add(1) }); err != nil {
			t.Fatal(err)
		}
	}
	close(release)
	if err := target.Close(); err != nil {
		t.Error(err)
	}
	if c := target.Counters(); answered.Load() != 10 || c.Entries != 11 {
		t.Errorf("%d of 10 puts were answered, %d of 11 counted", answered.Load(), c.Entries)
	}
	if _, err := p.Propose(t.Context(), nil); !errors.Is(err, contract.ErrStopped) {
		t.Errorf("propose after close: %v, want ErrStopped", err)
	}
	if _, err := p.ProposeBatch(t.Context(), make([][]byte, 2)); !errors.Is(err, contract.ErrStopped) {
		t.Errorf("a batch after close: %v, want ErrStopped", err)
	}
	never := func(contract.Result, error) { t.Error("a refused put was answered") }
	if err := p.ProposeAsync(nil, never); !errors.Is(err, contract.ErrStopped) {
		t.Errorf("an asynchronous put after close: %v, want ErrStopped", err)
	}
}
