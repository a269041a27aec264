package slots

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

const stallTimeout = 5 * time.Second

func check(t *testing.T, when string, tickets []*Ticket, want string) {
	t.Helper()
	got := ""
	for _, ticket := range tickets {
		if ticket.has {
			got += "H"
		} else {
			got += "-"
		}
	}
	if got != want {
		t.Errorf("%s: %s, want %s (H has a slot, - waits)", when, got, want)
	}
}

func TestOldestFirst(t *testing.T) {
	t.Parallel()
	s := New(2, stallTimeout, time.Now)
	var tickets []*Ticket
	woken := make([]bool, 5)
	for i := range woken {
		tickets = append(tickets, s.Ask(func() { woken[i] = true }))
	}
	look := func() {
		for i := range tickets {
			tickets[len(tickets)-1-i].TryHold()
		}
		for _, ticket := range tickets {
			ticket.TryHold()
		}
	}
	look()
	check(t, "at first", tickets, "HH---")
	if tickets[1].End(); !woken[2] || woken[3] || woken[4] {
		t.Errorf("woken: %v, want the next one", woken)
	}
	tickets[3].End()
	tickets = []*Ticket{tickets[0], tickets[2], tickets[4]}
	look()
	check(t, "one ends, and one gives up", tickets, "HH-")
	var without *Slots
	ticket := without.Ask(nil)
	if !ticket.TryHold() {
		t.Error("without slots, one waits")
	}
	ticket.End()
}

// A group that gets nothing done keeps its slot, and does not count meanwhile.
func TestBlockedHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(2, stallTimeout, time.Now)
		wake := func() {}
		blocked, working := s.Ask(wake), s.Ask(wake)
		tickets := []*Ticket{blocked, working, s.Ask(wake), s.Ask(wake), s.Ask(wake)}
		blocked.TryHold()
		pass := func(seconds int) {
			for range seconds {
				time.Sleep(time.Second)
				for _, ticket := range tickets[1:4] { // the last has given up
					ticket.TryHold()
				}
			}
		}
		pass(4)
		check(t, "at first", tickets, "HH---")
		pass(2)
		check(t, "one is blocked", tickets, "HHH--")
		blocked.TryHold()
		working.End()
		pass(1)
		check(t, "it goes on", tickets, "HHH--")
		pass(5)
		check(t, "it is blocked again", tickets, "HHHH-")
	})
}

func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1, stallTimeout, time.Now)
		first, err := s.Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Millisecond, first.End)
		began := time.Now()
		second, err := s.Wait(t.Context())
		if took := time.Since(began); err != nil || took != time.Millisecond {
			t.Errorf("waited %v: %v", took, err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		over := errors.New("over")
		time.AfterFunc(time.Millisecond, func() { cancel(over) })
		if _, err := s.Wait(ctx); !errors.Is(err, over) || len(s.tickets) != 1 {
			t.Errorf("waiting ends with %v, want %v; %d tickets are left", err, over, len(s.tickets))
		}
		second.End()
	})
}
