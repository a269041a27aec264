package pipeline

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// answerAll answers batches, and returns the first letter of each entry.
func answerAll(t *testing.T, batches []*Batch) (letters string) {
	t.Helper()
	for _, data := range answerEntries(t, batches) {
		letters += string(data[:1])
	}
	return letters
}

// answerEntries answers batches, and returns their entries.
func answerEntries(t *testing.T, batches []*Batch) (datas [][]byte) {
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
			datas = append(datas, e.Data)
		}
		b.Answer(make([]Result, len(all)))
	}
	return datas
}

// joinQueue starts a blocking call with an entry of size letters, and waits until it is blocked.
func joinQueue(ctx context.Context, in *Intake, letter string, size int) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := in.Propose(ctx, []byte(strings.Repeat(letter, size)))
		done <- err
	}()
	synctest.Wait()
	return done
}

// TestCallsWaitInOrderOfArrival: neither a lack of room nor one of memory lets small calls pass a
// large one.
func TestCallsWaitInOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{BytesMax: 100 << 10})
		in.Allow(Allowance{})
		for i, size := range []int{10, 50 << 10, 200 << 10, 10, 10} {
			joinQueue(t.Context(), in, string(rune('a'+i)), size)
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

func TestCallThatLeavesTheQueueIsNotAppended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{BytesMax: 1000})
		in.Allow(Allowance{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		withMemory, without := joinQueue(ctx, in, "a", 500), joinQueue(ctx, in, "b", 500)
		stays := joinQueue(t.Context(), in, "c", 500)
		for _, done := range []<-chan error{withMemory, without} {
			if err, ok := (<-done).(*contract.ContextError); !ok || err.Err != context.DeadlineExceeded {
				t.Errorf("got %v, want a ContextError", err)
			}
		}
		synctest.Wait()
		in.Allow(Allowance{Room: 1 << 20})
		if got := answerAll(t, in.Take(nil)); got != "c" || <-stays != nil {
			t.Errorf("appended %q, want only the call that stayed", got)
		}
		if r, l := in.Refused(), in.Line(); r.Full+r.Abandoned != 2 || l.Admitted != 1 || l.Waited != time.Second {
			t.Errorf("counted %+v and %+v", r, l)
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
		first, second := joinQueue(ctx, in, "a", 1), joinQueue(ctx, in, "b", 1)
		var late *contract.OverloadError
		if err := <-joinQueue(ctx, in, "c", 1); !errors.As(err, &late) || !errors.Is(err, contract.ErrBusy) || *late != (contract.OverloadError{Needs: 1200 * time.Millisecond, Left: time.Second}) {
			t.Errorf("the third call: %v", err)
		}
		patient := joinQueue(t.Context(), in, "d", 1)
		time.Sleep(300 * time.Millisecond) // too long for the second
		in.Allow(Allowance{Room: 1 << 20, Forecast: perCall})
		if got := answerAll(t, in.Take(nil)); got != "ad" || <-first != nil || !errors.As(<-second, &late) || <-patient != nil {
			t.Errorf("appended %q, want the first call, and the one without a deadline", got)
		}
	})
}

// proposeEach proposes an entry of 100 bytes for each letter. Capital letters are bulk.
func proposeEach(t *testing.T, in *Intake, letters string) {
	t.Helper()
	for letter := range strings.SplitSeq(letters, "") {
		p := &Proposal{Data: []byte(strings.Repeat(letter, 100)), Bulk: letter < "a"}
		if err := in.SubmitAsync(context.Background(), p, func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
	}
}

// takeInPortions admits and answers all that waits, two entries of [proposeEach] at a time.
func takeInPortions(t *testing.T, in *Intake) (letters string) {
	t.Helper()
	for in.Allow(Allowance{Room: 1, Portion: 2 * (100 + EntryOverhead)}) {
		letters += answerAll(t, in.Take(nil))
	}
	return letters
}

func TestAllCallsShareOneOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{})
		in.Allow(Allowance{})
		ignore := func(Result, error) {}
		proposeEach(t, in, "abc")
		joinQueue(t.Context(), in, "d", 1)
		_, enqueued := in.Enqueue(&Proposal{Data: []byte("e")}, 0, ignore)
		large := in.SubmitAsync(context.Background(), &Proposal{Data: []byte(strings.Repeat("f", largeBytes))}, ignore)
		if err := errors.Join(enqueued, large, in.SubmitAsync(t.Context(), &Proposal{Data: []byte("g")}, ignore)); err != nil {
			t.Fatal(err)
		}
		proposeEach(t, in, "hi")
		in.Allow(Allowance{Room: 1 << 20})
		batches := in.Take(nil)
		if frames, got := len(batches), answerAll(t, batches); got != "abcdefghi" || frames > 2 {
			t.Errorf("appended %q in %d frames, want the order of arrival, and small calls in shared frames", got, frames)
		}
	})
}

func TestOnlyBulkIsOvertaken(t *testing.T) {
	in := newTestIntake(t, IntakeConfig{})
	in.Allow(Allowance{})
	proposeEach(t, in, "abcABCDEFGH")
	mark := in.Mark()
	proposeEach(t, in, "defgIJ")
	if in.Passed(mark) {
		t.Error("a mark is passed while earlier calls wait")
	}
	if got, want := takeInPortions(t, in), "abcABdefgCDEFGHIJ"; got != want || !in.Passed(mark) {
		t.Errorf("appended %s, want %s", got, want)
	}
}

func TestBulkGetsASixteenth(t *testing.T) {
	in := newTestIntake(t, IntakeConfig{})
	in.Allow(Allowance{})
	proposeEach(t, in, "ABCDEFGH"+strings.Repeat("a", 70))
	turn := strings.Repeat("a", 30)
	if got, want := takeInPortions(t, in), "aaAB"+turn+"CD"+turn+"EF"+turn[:8]+"GH"; got != want {
		t.Errorf("appended %s, want %s", got, want)
	}
}

// TestSmallProposalsPassACallThatNeedsMemory: they do so by its own size, and keep their order.
func TestSmallProposalsPassACallThatNeedsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 100 + EntryOverhead
		in := newTestIntake(t, IntakeConfig{BytesMax: 5 * each})
		in.Allow(Allowance{})
		joinQueue(t.Context(), in, "a", 2*each)
		waits := joinQueue(t.Context(), in, "z", 3*each-EntryOverhead)
		proposeEach(t, in, "b")
		if err := in.SubmitAsync(t.Context(), &Proposal{Data: []byte(strings.Repeat("c", 100))}, func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
		in.Allow(Allowance{Room: 1})
		got := answerAll(t, in.Take(nil))
		synctest.Wait()
		if got += takeInPortions(t, in); got != "abcz" || <-waits != nil {
			t.Errorf("appended %q, want abcz", got)
		}
	})
}

func TestPassingDoesNotKeepACallOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 100 + EntryOverhead
		in := newTestIntake(t, IntakeConfig{BytesMax: 5 * each})
		in.Allow(Allowance{})
		proposeEach(t, in, "aa")
		waits := joinQueue(t.Context(), in, "z", 5*each-EntryOverhead)
		got := ""
		for range 8 {
			// There is space for it, so only the bound can refuse it.
			_ = in.SubmitAsync(context.Background(), &Proposal{Data: []byte(strings.Repeat("b", 100))}, func(Result, error) {})
			in.Allow(Allowance{Room: 1, Portion: 1})
			got += answerAll(t, in.Take(nil))
			synctest.Wait()
		}
		if got != "aabbbbbz" || <-waits != nil {
			t.Errorf("appended %q, want the call after five others have passed it", got)
		}
	})
}

func TestLargeCallLeavesNoDebtToBulk(t *testing.T) {
	in := newTestIntake(t, IntakeConfig{})
	in.Allow(Allowance{})
	proposeEach(t, in, "ABCDEFGH")
	if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte(strings.Repeat("a", 8<<20))}, func(Result, error) {}); err != nil {
		t.Fatal(err)
	}
	proposeEach(t, in, "b")
	if got, want := takeInPortions(t, in), "aABbCDEFGH"; got != want {
		t.Errorf("appended %s, want %s", got, want)
	}
}

// TestLikelyHangUpsArePostponed: a blocking call that turns out to be patient is served, and only
// an asynchronous one is refused.
func TestLikelyHangUpsArePostponed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{})
		in.Allow(Allowance{})
		patient := joinQueue(t.Context(), in, "a", 1)
		var refusal error
		if err := in.SubmitAsync(t.Context(), &Proposal{Data: []byte("b")}, func(_ Result, err error) { refusal = err }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(900 * time.Millisecond)
		joinQueue(t.Context(), in, "c", 1)
		overload := Allowance{
			Room: 1 << 20, Forecast: func(int) time.Duration { return 200 * time.Millisecond },
			Patience: Patience{Least: time.Second, Most: time.Second},
		}
		in.Allow(overload)
		if got := answerAll(t, in.Take(nil)); got != "c" || !errors.As(refusal, new(*contract.OverloadError)) {
			t.Errorf("appended %q and refused with %v, want only the young call, and an OverloadError", got, refusal)
		}
		time.Sleep(300 * time.Millisecond)
		joinQueue(t.Context(), in, "d", 1)
		in.Allow(overload)
		if got := answerAll(t, in.Take(nil)); got != "ad" || <-patient != nil {
			t.Errorf("appended %q, want the patient call first", got)
		}
	})
}

func TestEndFailsEveryWaitingCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{BytesMax: 2000})
		in.Allow(Allowance{})
		proposeEach(t, in, "Aa")
		withMemory, without := joinQueue(t.Context(), in, "b", 1), joinQueue(t.Context(), in, "c", 2000)
		left := in.End(contract.ErrStopped)
		if one, other := <-withMemory, <-without; one != contract.ErrStopped || other != contract.ErrStopped {
			t.Errorf("the calls returned %v and %v, want ErrStopped", one, other)
		}
		if got := answerAll(t, left); len(got) != 2 || in.Bytes() != 0 || in.Backlog() {
			t.Errorf("End returned %q and left %d bytes, want both asynchronous proposals", got, in.Bytes())
		}
	})
}

func TestCoverMakesSpace(t *testing.T) {
	const each = 100 + EntryOverhead
	in := newTestIntake(t, IntakeConfig{BytesMax: 2 * each})
	in.Allow(Allowance{})
	proposeEach(t, in, "ab")
	if err := in.SubmitAsync(context.Background(), &Proposal{Data: nil}, func(Result, error) {}); !errors.Is(err, contract.ErrBusy) {
		t.Errorf("a full intake returned %v", err)
	}
	if covered := in.Cover(1 << 20); covered != 2*each {
		t.Errorf("covered %d bytes, want all %d", covered, 2*each)
	}
	proposeEach(t, in, "cd")
	if got := takeInPortions(t, in); got != "abcd" || in.Cover(0) != 0 || in.Bytes() != 0 {
		t.Errorf("appended %q and left %d bytes", got, in.Bytes())
	}
}

// A refused call counts until its callback runs, which may be after the last call of Cover.
func TestEndLeavesNothingCovered(t *testing.T) {
	var callback func()
	in := newTestIntake(t, IntakeConfig{Callbacks: func(fn func()) { callback = fn }})
	in.Allow(Allowance{})
	if err := in.SubmitAsync(t.Context(), &Proposal{}, func(Result, error) {}); err != nil {
		t.Fatal(err)
	}
	in.mu.Lock()
	in.refuse(in.ordinary.first, contract.ErrStopped)
	in.unlock()
	if covered := in.Cover(1 << 20); covered != EntryOverhead {
		t.Fatalf("%d bytes of the refused call are covered, want %d", covered, EntryOverhead)
	}
	in.End(contract.ErrStopped)
	if covered := in.Cover(0); covered != 0 {
		t.Errorf("%d bytes are still covered after End", covered)
	}
	if callback(); in.Bytes() != 0 {
		t.Errorf("%d bytes are left after the callback", in.Bytes())
	}
}

func TestSplitKeepsEachCallWithItsEntry(t *testing.T) {
	in := newTestIntake(t, IntakeConfig{})
	var got []string
	for _, letter := range []string{"a", "b", "c"} {
		note := func(what any) { got = append(got, fmt.Sprint(letter, what)) }
		p := &Proposal{
			Data:      []byte(strings.Repeat(letter, 200)),
			Committed: func(id codec.LogID) { note(id.Index) },
			Observe:   func(contract.StageTime) { note("traced") },
		}
		if err := in.SubmitAsync(context.Background(), p, func(Result, error) { note("answered") }); err != nil {
			t.Fatal(err)
		}
	}
	rest := in.Take(nil)[0]
	head := rest.Split(400)
	if rest.Split(1) != rest {
		t.Error("a batch of one call was split")
	}
	for _, b := range []*Batch{head, rest} {
		b.Traces().Pass(contract.StageIntake, time.Now())
		notices, _ := b.TakeNotices()
		notices.Committed(codec.LogID{Index: 1})
		letters := answerAll(t, []*Batch{b})
		got = append(got, letters)
	}
	if want := "atraced btraced a1 b2 aanswered banswered ab ctraced c1 canswered c"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
