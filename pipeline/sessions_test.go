package pipeline

import (
	"bytes"
	"testing"
)

// TestSessionsAreWrittenWhileEntriesAreApplied: shared sessions are as of their capture, even if
// they are written later.
func TestSessionsAreWrittenWhileEntriesAreApplied(t *testing.T) {
	a := newTestApplier(t, &keptJournal{}, ApplierEvents{})
	defer a.Close()
	pushSession(t, a, 1, register(10))
	pushSession(t, a, 2, commandEntry(1, 1, 0, "x"))
	var want Captured
	a.Capture(func(c Captured, err error) { want = c })
	shared := make(chan CapturedShare, 1)
	a.CaptureShare(func(c CapturedShare, err error) {
		if err != nil {
			t.Error(err)
		}
		shared <- c
	})
	pushSession(t, a, 3, commandEntry(1, 2, 1, "y"))
	if err := settle(t, a); err != nil {
		t.Fatal(err)
	}
	c := <-shared
	var got bytes.Buffer
	if n, err := c.Sessions.WriteTo(&got); err != nil || n != c.Sessions.Size() || !bytes.Equal(got.Bytes(), want.Sessions) {
		t.Fatalf("written later: %x, %v; want %x", got.Bytes(), err, want.Sessions)
	}
	c.Sessions.Release()
	c.Sessions.Release()
	if err := settle(t, a); err != nil {
		t.Fatal(err)
	}
	if a.state.sessions.Sweep(1) || a.QueuedBytes() != 0 {
		t.Error("the table still keeps sessions for a released share")
	}
}

// TestReleaseAfterCloseHoldsNoBytes: a member closes its applier before it waits for a snapshot.
func TestReleaseAfterCloseHoldsNoBytes(t *testing.T) {
	a := newTestApplier(t, &keptJournal{}, ApplierEvents{})
	pushSession(t, a, 1, register(10))
	var captured CapturedShare
	a.CaptureShare(func(c CapturedShare, err error) {
		if err != nil {
			t.Error(err)
		}
		captured = c
	})
	pushSession(t, a, 2, commandEntry(1, 1, 0, "x"))
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	captured.Sessions.Release()
	if held := a.QueuedBytes(); held != 0 {
		t.Errorf("the closed applier holds %d bytes", held)
	}
}
