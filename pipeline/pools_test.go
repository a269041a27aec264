package pipeline

import (
	"bytes"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/codec"
)

// All groups of a process share spareBuffers, batches and outcomeSlices. If one group returns an
// item too early, or without resetting it, another group's data replaces its own.
// pools_fault_test.go covers the moments at which a user can't be made to yield.

// interleave has several users repeat a round of work. Each round gets a tag, which differs from
// the tags of all other users.
//
// The users share one processor. A [sync.Pool] gives an item first to the processor that returned
// it, so the next user gets that very item. And the test needs no two threads to run at the same
// moment, which a busy machine doesn't promise.
func interleave(t *testing.T, rounds int, round func(tag byte) error) {
	t.Helper()
	const users = 8
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var wg sync.WaitGroup
	for user := range users {
		wg.Go(func() {
			for i := range rounds {
				// Users in lockstep would never take an item while another one returns its own.
				for range user {
					runtime.Gosched()
				}
				if err := round(byte(i*users + user)); err != nil {
					t.Errorf("user %d, round %d: %v", user, i, err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// sealAndCompare seals a batch, lets the other users run, and compares the frame with want.
func sealAndCompare(b *Batch, want [][]byte) error {
	f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
	if err != nil {
		return err
	}
	runtime.Gosched()
	got, err := f.AppendEntries(nil)
	if err != nil {
		return err
	}
	if len(got) != len(want) {
		return fmt.Errorf("the frame has %d entries, want %d", len(got), len(want))
	}
	for i := range got {
		if !bytes.Equal(got[i].Data, want[i]) {
			return fmt.Errorf("entry %d begins with %.4x, want %.4x", i, got[i].Data, want[i])
		}
	}
	return nil
}

func TestUsersOfSpareBuffersKeepTheirEntries(t *testing.T) {
	const size = spareBytesMin
	interleave(t, 12, func(tag byte) error {
		data := bytes.Repeat([]byte{tag}, size)
		// Seal copies the entries out of a mostly empty buffer, and keeps a fuller one for the
		// frame. Both sizes are close enough for newBuffer to take either buffer for the other.
		capacity := 5 * size / 2
		if tag%3 == 0 {
			capacity = 3 * size / 2
		}
		b := newBatch(plain, capacity)
		defer b.free()
		b.add(data)
		runtime.Gosched()
		return sealAndCompare(b, [][]byte{data})
	})
}

func TestUsersOfBatchesAndOutcomesKeepTheirResults(t *testing.T) {
	interleave(t, 12, func(tag byte) error {
		in, err := NewIntake(IntakeConfig{})
		if err != nil {
			return err
		}
		// Each call gets a batch of its own, which the first one absorbs. So batches return to the
		// pool both before and after they are sealed.
		const calls, entriesPerCall = 3, 2
		kind := codec.ForwardBatch{Kind: codec.EntryNormal}
		var want, got [][]byte
		collect := func(outcomes []Outcome, _ error) {
			// The batch and the outcomes are still in use. Neither other users nor a callback that
			// proposes again may get them.
			for range calls {
				if err := in.EnqueueBatch(kind, want[:1], func([]Outcome, error) {}); err != nil {
					t.Error(err)
				}
			}
			runtime.Gosched()
			for _, o := range outcomes {
				got = append(got, o.Result.Data)
			}
		}
		for range calls {
			first := len(want)
			for range entriesPerCall {
				want = append(want, []byte{tag, byte(len(want))})
			}
			if err := in.EnqueueBatch(kind, want[first:], collect); err != nil {
				return err
			}
			runtime.Gosched()
		}

		taken := in.Take(nil)
		if len(taken) != 1 {
			return fmt.Errorf("took %d batches, want 1", len(taken))
		}
		b := taken[0]
		if counted := len(want) * (len(want[0]) + EntryOverhead); b.Counted() != counted {
			return fmt.Errorf("the batch counts for %d bytes, want %d", b.Counted(), counted)
		}
		if err := sealAndCompare(b, want); err != nil {
			return err
		}
		var results []Result
		for _, data := range want {
			results = append(results, Result{Data: data})
		}
		b.Answer(results)
		if !slices.EqualFunc(got, want, bytes.Equal) {
			return fmt.Errorf("the callers got the results %x, want %x", got, want)
		}
		return nil
	})
}

// The next user of a batch must find nothing of the last one but spare capacity.
func TestFreedBatchIsEmpty(t *testing.T) {
	b := newBatch(attrs{kind: codec.EntryNormal, forward: true}, 0)
	b.add(make([]byte, 4096))
	b.addCaller(waiter{entries: 1, ordered: true}, &entries{
		ctx: t.Context(), trace: &Trace{}, committed: func(codec.LogID) {}, bytes: 1, bulk: true,
	})
	b.Encoded()
	if _, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionZstd); err != nil {
		t.Fatal(err)
	}
	b.free()

	// No other goroutine takes batches from the pool during this test.
	got := *b
	if len(got.waiters) > 0 || len(got.contexts) > 0 {
		t.Errorf("%d waiters and %d contexts remain", len(got.waiters), len(got.contexts))
	}
	got.waiters, got.contexts = nil, nil
	want := Batch{attrs: got.attrs, arrival: got.arrival} // newBatch sets these two
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the freed batch is %+v, want %+v", got, want)
	}
}
