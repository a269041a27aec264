package pipeline

import (
	"context"
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/session"
)

// TestRetriesAmongNewCommands get their own answers, also behind a frame without callers.
func TestRetriesAmongNewCommands(t *testing.T) {
	in := newTestIntake(t, IntakeConfig{})
	a, err := NewApplier(&journal{}, ApplierStart{Manual: true}, ApplierEvents{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	first := codec.Index(1)
	for _, serials := range [][]uint64{{0, 1, 1}, {1, 2, 2, 1, 3, 2}, {3}, {4, 5}, {4, 6}} {
		for _, serial := range serials {
			e := session.Entry{Op: session.OpCommand, Session: 1, Serial: serial}
			if serial == 0 {
				e = session.Entry{Op: session.OpRegister, Session: 1, Capacity: 1, BytesMax: 100}
			}
			p := Proposal{Kind: codec.EntrySession, Data: session.AppendEntry(nil, &e)}
			if err := in.SubmitAsync(context.Background(), &p, func(r Result, _ error) { got = append(got, string(r.Data)) }); err != nil {
				t.Fatal(err)
			}
		}
		b := in.Take(nil)[0]
		f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, first, codec.CompressionNone)
		if err != nil {
			t.Fatal(err)
		}
		if first == 1 {
			b = nil
		}
		a.Push(f, b)
		first = f.Meta().Last() + 1
	}
	a.Pump()
	if want := "[1 2 2 1 3 2 3 4 5 4 6]"; fmt.Sprint(got) != want {
		t.Errorf("answers %v, want %s", got, want)
	}
}
