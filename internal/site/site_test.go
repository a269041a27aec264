package site

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

func TestMain(m *testing.M) {
	testenv.Prepare()
	m.Run()
}

// TestEachPartTakesItsTime changes one running cluster from row to row.
func TestEachPartTakesItsTime(t *testing.T) {
	const want = 20 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		s := New(t, Spec{})
		write := Submit(s.Start(2)[0], engine.Proposal{Data: make([]byte, 100_000)})
		for _, spec := range []Spec{{RoundTrip: want}, {SyncTime: want}, {ApplyTime: want}, {LinkRate: 5 * MB}, {DiskRate: 5 * MB}} {
			s.Change(spec)
			writes := Repeat(1, time.Second, 20*time.Second, write).Wait()
			if got := writes.Quantile(0.5); got < want*9/10 || got > want*11/10 || len(writes.Failed()) > 0 {
				t.Errorf("%+v: a write takes %v, want about %v; failed: %v", spec, got, want, writes.Failed())
			}
		}
	})
}

func TestArrivalsDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := Call(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		calls := Arrive(1000, 4*time.Second, hang.Timeout(time.Minute)).Wait()
		if n := len(calls.From(3 * time.Second).Failed()); n < 900 || n > 1100 {
			t.Errorf("%d calls in the last second, want about 1000", n)
		}
	})
}

func TestGroupsShareTheirMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(t, Spec{RoundTrip: time.Millisecond, SyncTime: time.Millisecond})
		groups := s.StartGroups(2, 3)
		s.Machine(2).Disk.Stall()
		for g, members := range groups {
			if Submit(members[0], engine.Proposal{}).Timeout(100*time.Millisecond)(t.Context()) == nil {
				t.Errorf("group %d commits with a stalled disk", g+1)
			}
		}
		s.Machine(2).Disk.Resume()
		for _, members := range groups {
			s.must(Submit(members[1], engine.Proposal{Forward: true})(t.Context()))
		}
	})
}

func TestPowerCutKeepsOnlySyncedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(t, Spec{SyncTime: time.Millisecond})
		m := s.Machine(1)
		m.Disk.UseMemory(vfs.NewMem())
		write := Submit(s.Start(1)[0], engine.Proposal{})
		s.must(write(t.Context()))
		m.Disk.Stall()
		lost := Burst(1, write)
		<-time.After(time.Second)
		m.CutPower(vfstest.LoseAll())
		if len(lost.Wait().Failed()) != 1 {
			t.Error("a write was acknowledged without power")
		}
		state := &Counter{Cost: m.Cost}
		m.Open(state)
		<-time.After(5 * time.Second)
		if got := state.Entries.Load(); got != 1 {
			t.Errorf("%d entries after the restart, want 1", got)
		}
	})
}

func TestConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(t, Spec{RoundTrip: 2 * time.Second})
		a, b := s.Machine(1), s.Machine(2)
		expect := func(err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
		_, err := a.Link.Dial(t.Context(), b.Address)
		expect(err, syscall.ECONNREFUSED)
		listener := b.Plug(b.Config()).Listener
		open := func() (caller, callee net.Conn) {
			caller, err := a.Link.Dial(t.Context(), b.Address)
			s.must(err)
			callee, err = listener.Accept()
			s.must(err)
			return caller, callee
		}

		caller, callee := open()
		began := time.Now()
		b.Link.Pause(5 * time.Second)
		_, err = caller.Write([]byte("last words"))
		s.must(errors.Join(err, caller.Close(), callee.SetDeadline(began.Add(time.Second))))
		_, err = io.ReadAll(callee)
		expect(err, os.ErrDeadlineExceeded)
		s.must(callee.SetDeadline(time.Time{}))
		if got, err := io.ReadAll(callee); string(got) != "last words" || err != nil || time.Since(began) != 6*time.Second {
			t.Errorf("read %q, %v after %v, want all after the pause and half a round trip", got, err, time.Since(began))
		}

		caller, _ = open()
		b.Link.Cut()
		_, err = io.ReadAll(caller)
		expect(err, syscall.ECONNRESET)
		_, err = a.Link.Dial(t.Context(), b.Address)
		expect(err, syscall.EHOSTUNREACH)
	})
}
