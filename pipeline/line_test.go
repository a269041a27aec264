package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

// answerAll answers batches, and returns the first letter of each entry.
func answerAll(t *testing.T, batches []*Batch) (letters string) {
	t.Helper()
	for _, b := range batches {
		f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
		if err != nil {
			t.Fatal(err)
		}
		all, err := f.AppendEntries(nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range all {
			letters += string(e.Data[:1])
		}
		b.Answer(make([]Result, len(all)))
	}
	return letters
}

// lineUp starts a blocking call with an entry of so many letters, and waits until it is blocked.
func lineUp(ctx context.Context, in *Intake, letter string, size int) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := in.Propose(ctx, []byte(strings.Repeat(letter, size)))
		done <- err
	}()
	synctest.Wait()
	return done
}

// TestCallsWaitInOrderOfArrival: neither a lack of room nor one of memory lets small calls pass a large one.
func TestCallsWaitInOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{BytesMax: 100 << 10})
		in.Allow(Allowance{})
		for i, size := range []int{10, 50 << 10, 200 << 10, 10, 10} {
			lineUp(t.Context(), in, string(rune('a'+i)), size)
		}
		if _, err := in.Enqueue(&Proposal{Data: []byte("f")}, 0, func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
		if in.Bytes() > 100<<10 || in.Line().Calls != 6 {
			t.Errorf("%d calls wait with %d bytes, want 6 within the limit", in.Line().Calls, in.Bytes())
		}
		got := ""
		for range 6 {
			in.Allow(Allowance{Room: 1})
			got += answerAll(t, in.Take(nil)) + ","
			synctest.Wait()
		}
		if got != "a,b,c,d,e,f," || in.Bytes() != 0 {
			t.Errorf("admitted %s and %d bytes are left, want one call at a time in order", got, in.Bytes())
		}
	})
}

func TestCallThatLeavesTheLineIsNotAppended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{BytesMax: 1000})
		in.Allow(Allowance{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		withMemory, without := lineUp(ctx, in, "a", 500), lineUp(ctx, in, "b", 500)
		stays := lineUp(t.Context(), in, "c", 500)
		for _, done := range []<-chan error{withMemory, without} {
			if err, ok := (<-done).(*ContextError); !ok || err.Err != context.DeadlineExceeded {
				t.Errorf("got %v, want a ContextError", err)
			}
		}
		synctest.Wait()
		in.Allow(Allowance{Room: 1 << 20})
		if got := answerAll(t, in.Take(nil)); got != "c" || <-stays != nil {
			t.Errorf("appended %q, want only the call that stayed", got)
		}
		if r, l := in.Refused(), in.Line(); r.Full+r.Abandoned != 2 || in.Missed() != 2 || l.Admitted != 1 || l.Waited != time.Second {
			t.Errorf("counted %+v, %+v and %d misses", r, l, in.Missed())
		}
	})
}

func TestForecastRefusesOnlyLateCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{})
		perCall := func(ahead int) time.Duration {
			return time.Duration(1+ahead/(1+EntryOverhead)) * 400 * time.Millisecond
		}
		in.Allow(Allowance{Forecast: perCall})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		first, second := lineUp(ctx, in, "a", 1), lineUp(ctx, in, "b", 1)
		var late *OverloadError
		if err := <-lineUp(ctx, in, "c", 1); !errors.As(err, &late) || !errors.Is(err, ErrBusy) || *late != (OverloadError{1200 * time.Millisecond, time.Second}) {
			t.Errorf("the third call: %v", err)
		}
		patient := lineUp(t.Context(), in, "d", 1)
		time.Sleep(300 * time.Millisecond) // too long for the second
		in.Allow(Allowance{Room: 1 << 20, Forecast: perCall})
		if got := answerAll(t, in.Take(nil)); got != "ad" || <-first != nil || !errors.As(<-second, &late) || <-patient != nil {
			t.Errorf("appended %q, want the first call, and the one without a deadline", got)
		}
	})
}

func TestCallsOvertakeDeferredProposalsOnlyIfAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{})
		in.Allow(Allowance{Room: 1})
		for _, letter := range []string{"a", "b", "c"} {
			if err := in.ProposeAsync([]byte(letter), func(Result, error) {}); err != nil {
				t.Fatal(err)
			}
		}
		lineUp(t.Context(), in, "d", 1)
		take := func(a Allowance) string {
			in.Allow(a)
			batches, _ := in.TakeSome(nil, 1<<20)
			return answerAll(t, batches)
		}
		got := []string{take(Allowance{Room: 1 << 20}), take(Allowance{Room: 1 << 20, Overtake: true}), answerAll(t, in.TakeDeferred(nil, 1<<20, true))}
		if want := []string{"a", "d", "bc"}; !slices.Equal(got, want) || in.Totals().Deferred != 2 {
			t.Errorf("took %q after deferring %d, want %q after 2", got, in.Totals().Deferred, want)
		}
	})
}

func TestSplitKeepsEachCallWithItsEntry(t *testing.T) {
	in := newTestIntake(t, IntakeConfig{})
	var got []string
	for _, letter := range []string{"a", "b", "c"} {
		note := func(what any) { got = append(got, fmt.Sprint(letter, what)) }
		p := &Proposal{
			Data:      []byte(strings.Repeat(letter, 200)),
			Committed: func(id codec.LogID) { note(id.Index) },
			Observe:   func(StageTime) { note("traced") },
		}
		if err := in.SubmitAsync(p, func(Result, error) { note("answered") }); err != nil {
			t.Fatal(err)
		}
	}
	rest := in.Take(nil)[0]
	head := rest.Split(400)
	if rest.Split(1) != rest {
		t.Error("a batch of one call was split")
	}
	for _, b := range []*Batch{head, rest} {
		b.Traces().Pass(StageIntake, time.Now())
		notices, _ := b.TakeNotices()
		notices.Committed(codec.LogID{Index: 1})
		letters := answerAll(t, []*Batch{b})
		got = append(got, letters)
	}
	if want := "atraced btraced a1 b2 aanswered banswered ab ctraced c1 canswered c"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
