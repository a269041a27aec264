package shipment

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

func TestWitnessTakesTheBaseAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(t)
		r := NewReceiver(ReceiverConfig{
			QueueBytesMax: 1 << 20, Send: l.up, Logger: slog.New(slog.DiscardHandler), Complete: func(a Arrival) bool { l.done <- a; return true }, Drive: Go, Now: time.Now,
		})
		l.receiver = r
		cfg := senderConfig(l, codec.SnapshotID{Log: atStep})
		cfg.Base = &codec.LogBase{ID: atStep}
		s := l.start(cfg)
		if a := <-l.done; a.Base.ID != atStep || a.Peer != leader {
			t.Fatalf("arrived: %+v", a)
		}
		s.end()
		from := openSide(t, vfs.NewMem())
		info, _ := from.take(t, atStep, 100, 1)
		s = l.send(from, info, nil) // a state
		if err := <-l.ended; !errors.Is(err, ErrRefused) {
			t.Fatalf("a witness was sent a state: ended with %v, want %v", err, ErrRefused)
		}
		s.running.Wait()
		r.Close()

		r = l.receive(openSide(t, vfs.NewMem()), 1<<20) // no witness
		s = l.start(cfg)
		if err := <-l.ended; !errors.Is(err, ErrRefused) {
			t.Fatalf("an ordinary node was sent a base: ended with %v, want %v", err, ErrRefused)
		}
		s.running.Wait()
		r.Close()
	})
}

func TestRefuseAnswersAPiece(t *testing.T) {
	p := codec.Packet{Node: leader, Message: codec.Message{
		Kind: codec.MessageSnapshot, Group: 7, Vote: vote, Log: atStep, Mode: codec.OneLeaderPerTerm, Stream: 5, Stamp: 6,
	}}
	own := codec.Vote{Leader: codec.LeaderID{Term: 9, Node: 3}, Committed: true}
	r := Refuse(&p, own)
	want := codec.Message{
		Kind: codec.MessageSnapshotReply, Status: codec.StatusRefused, Group: 7, Vote: own, Log: atStep, Mode: codec.OneLeaderPerTerm, Stream: 5, Stamp: 6,
	}
	if r.Node != leader || r.Message != want {
		t.Fatalf("refused with %+v to node %d, want %+v", r.Message, r.Node, want)
	}
}

// TestSenderWithoutItsFile: the sender stops with the error of opening the file.
func TestSenderWithoutItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		side, l := openSide(t, vfs.NewMem()), newLink(t)
		cfg := senderConfig(l, codec.SnapshotID{Log: atStep, Size: 100})
		cfg.Open = func() (File, error) { return side.store.OpenRaw(snapshot.Info{}) }
		l.start(cfg)
		if err := <-l.ended; !errors.Is(err, snapshot.ErrNotHeld) {
			t.Errorf("the sender ends with %v, want %v", err, snapshot.ErrNotHeld)
		}
	})
}

// TestArrivalThatIsNotKept: the snapshot is sent again from the start.
func TestArrivalThatIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, l := openSide(t, vfs.NewMem()), openSide(t, vfs.NewMem()), newLink(t)
		info, state := from.take(t, atStep, 50_000, 1)
		r, arrivals := l.receive(to, 1<<20), 0
		r.cfg.Complete = func(a Arrival) bool {
			if arrivals++; arrivals == 1 {
				if err := to.store.SetAside(a.Info, codec.ErrCorrupt); err != nil {
					t.Error(err)
				}
				return false
			}
			l.done <- a
			return true
		}
		s := l.send(from, info, nil)
		<-l.done
		to.holds(t, info, state)
		if p := s.Progress(); p.Sent != 2*info.Size {
			t.Errorf("%d bytes were sent, want %d twice", p.Sent, info.Size)
		}
		s.end()
		r.Close()
	})
}
