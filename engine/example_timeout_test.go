package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
)

// This file has the three ways of "After a timeout" in docs/writes.md: teller, repeat and payments.
// timeout_test.go runs them under faults.

var errPending = errors.New("pending")

// teller keeps writes going after their callers have stopped waiting. It limits their number, since
// an outage would otherwise pile up goroutines and memory.
type teller struct {
	pool    *engine.SessionPool
	running chan struct{} // its capacity bounds the writes in progress
}

type payment struct {
	done   chan struct{}
	result engine.Result
	err    error
}

// start begins a write, unless too many are in progress.
func (t *teller) start(data []byte) (*payment, error) {
	select {
	case t.running <- struct{}{}:
	default:
		return nil, engine.ErrBusy
	}
	p := &payment{done: make(chan struct{})}
	data = bytes.Clone(data) // the caller may reuse its buffer
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		p.result, p.err = t.pool.Do(ctx, data)
		<-t.running
		close(p.done)
	}()
	return p, nil
}

// wait returns the outcome, or errPending. It can be called again.
func (p *payment) wait(ctx context.Context) (engine.Result, error) {
	select {
	case <-p.done:
		return p.result, p.err
	case <-ctx.Done():
		return engine.Result{}, errPending
	}
}

// openSerial returns the serial number of the command that an error has left open, or 0.
func openSerial(err error) uint64 {
	if engine.FateOf(err) != engine.FateUnknown {
		return 0
	}
	if open, isOpen := errors.AsType[*engine.OpenCommandError](err); isOpen {
		return open.Serial
	}
	return 0
}

// repeat sends an open command again, until it has an outcome, the node stops or ctx ends.
// Open the session with engine.Forwarding, or a follower refuses every attempt until ctx ends.
func repeat(ctx context.Context, s *engine.Session, serial uint64, data []byte) (engine.Result, error) {
	for {
		result, err := s.Retry(ctx, serial, data)
		if engine.FateOf(err) == engine.FateNotDone {
			// Only this attempt had no effect, as when another call is sending the command.
			err = &engine.OpenCommandError{Session: s.ID(), Serial: serial, Cause: err}
		}
		if openSerial(err) == 0 || errors.Is(err, engine.ErrStopped) || errors.Is(err, engine.ErrTooLarge) {
			return result, err
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return result, err
		}
	}
}

// payments is a state machine that pays each ID once. Its node needs Config.EntryTime.
type payments struct {
	mu        sync.Mutex
	total     int
	receipts  map[string]receipt // by ID; part of the state, and so of snapshots
	nextSweep time.Time
}

type receipt struct {
	answer  string
	expires time.Time
}

func (p *payments) Apply(entries []engine.Entry, results []engine.Result) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, entry := range entries {
		var id string
		var expires int64
		var amount int
		if _, err := fmt.Sscan(string(entry.Data), &id, &expires, &amount); err != nil {
			results[i].Data = []byte("want ID EXPIRES AMOUNT")
			continue
		}
		results[i].Data = []byte(p.pay(entry.Time, id, time.Unix(expires, 0), amount))
	}
	return nil
}

// pay is called by Apply with the entry's time. Every attempt has the same id and expires.
func (p *payments) pay(now time.Time, id string, expires time.Time, amount int) string {
	if now.After(p.nextSweep) {
		maps.DeleteFunc(p.receipts, func(_ string, r receipt) bool { return now.After(r.expires) })
		p.nextSweep = now.Add(time.Minute)
	}
	if now.After(expires) {
		return "expired" // the ID may be forgotten, so an earlier attempt may have paid
	}
	if _, paid := p.receipts[id]; !paid {
		p.total += amount
		p.receipts[id] = receipt{fmt.Sprint("total ", p.total), expires}
	}
	return p.receipts[id].answer
}
