package pipeline

import (
	"context"
	"errors"
	"runtime"
	"testing"

	"github.com/millrace/millrace/codec/contract"
)

// TestLargeEntriesAreCopiedApart: while a large entry is copied, other entries can be taken, and
// the large one counts as waiting. If the intake is closed meanwhile, its caller gets the error,
// because nobody takes batches any more.
func TestLargeEntriesAreCopiedApart(t *testing.T) {
	in, err := NewIntake(IntakeConfig{BytesMax: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	for range cap(in.copies) { // blocks the copies until the tokens are released
		in.copies <- struct{}{}
	}
	release := func() {
		for range cap(in.copies) {
			<-in.copies
		}
	}
	ended := make(chan error, 1)
	large := func() {
		ended <- in.SubmitAsync(context.Background(), &Proposal{Data: make([]byte, 100_000)}, func(Result, error) {})
	}
	go large()
	for in.Bytes() == 0 {
		runtime.Gosched()
	}
	small := in.Bytes()
	if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("small")}, func(Result, error) {}); err != nil {
		t.Fatal(err)
	}
	if got := in.Take(nil); len(got) != 1 || got[0].Entries() != 1 || got[0].Bytes() > 1000 || in.Bytes() != small {
		t.Fatalf("%d batches taken, %d bytes waiting; want one batch with the small entry, and %d bytes", len(got), in.Bytes(), small)
	}
	release()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	<-in.Ready()
	if got := in.Take(nil); len(got) != 1 || got[0].Bytes() < 100_000 || in.Bytes() != 0 {
		t.Fatalf("%d batches taken, %d bytes waiting; want one batch with the large entry, and none", len(got), in.Bytes())
	}

	for range cap(in.copies) {
		in.copies <- struct{}{}
	}
	go large()
	for in.Bytes() == 0 {
		runtime.Gosched()
	}
	in.Close(contract.ErrStopped)
	release()
	if err := <-ended; !errors.Is(err, contract.ErrStopped) || in.Bytes() != 0 || len(in.Take(nil)) != 0 {
		t.Fatalf("an entry copied while the intake closed: %v, %d bytes waiting", err, in.Bytes())
	}
}
