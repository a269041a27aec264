package shipment

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

const halfBytes = 50 << 10

// writing is a snapshot that is sent while the test writes it.
type writing struct {
	t        *testing.T
	from, to *side
	l        *link
	r        *Receiver
	s        *Sender
	w        *snapshot.Writer
	state    []byte
	sleep    func(time.Duration) // in virtual time
}

// whileWriting runs a test once the receiver has the first half of a state.
func whileWriting(t *testing.T, test func(*testing.T, *writing)) {
	synctest.Test(t, func(t *testing.T) {
		x := &writing{t: t, from: openSide(t, vfs.NewMem()), to: openSide(t, vfs.NewMem()), l: newLink(t), sleep: time.Sleep}
		x.r = x.l.receive(x.to, mib)
		defer func() {
			x.s.end()
			x.r.Close()
		}()
		x.begin(1)
		test(t, x)
	})
}

// begin starts a draft whose content depends on its number.
func (x *writing) begin(draft uint64) {
	x.t.Helper()
	w, err := x.from.store.Create(snapshot.Meta{Base: codec.LogBase{ID: atStep}})
	if err != nil {
		x.t.Fatal(err)
	}
	x.w, x.state = w, bytes.Repeat([]byte{byte(draft)}, 2*halfBytes)
	x.send(draft, codec.SnapshotID{Log: atStep})
	x.write(x.state[:halfBytes])
	if held := x.r.Intake().Held; held < halfBytes {
		x.t.Fatalf("the receiver has %d of the %d bytes that are written", held, halfBytes)
	}
}

func (x *writing) send(draft uint64, id codec.SnapshotID) {
	cfg, d := senderConfig(x.l, id), x.w.Draft()
	cfg.Draft, cfg.Written, cfg.Open = draft, d.Written, func() (File, error) { return d.Open() }
	x.s = x.l.start(cfg)
}

func (x *writing) write(b []byte) {
	x.t.Helper()
	if _, err := x.w.Write(b); err != nil {
		x.t.Fatal(err)
	}
	x.sleep(time.Second)
	if len(x.l.done) > 0 {
		x.t.Fatal("the snapshot has arrived before it is complete")
	}
}

func (x *writing) commit() snapshot.Info {
	x.t.Helper()
	x.write(x.state[halfBytes:])
	info, err := x.w.Commit()
	if err != nil {
		x.t.Fatal(err)
	}
	return info
}

// arrives checks that the receiver gets the snapshot, and keeps no other file.
func (x *writing) arrives(info snapshot.Info) {
	x.t.Helper()
	select {
	case <-x.l.done:
	case err := <-x.l.ended:
		x.t.Fatal(err)
	}
	x.to.holds(x.t, info, x.state)
	x.wantFiles(".snapshot")
}

func (x *writing) wantFiles(want ...string) {
	x.t.Helper()
	names, err := x.to.fs.ReadDir("/snapshot")
	if err != nil || !slices.EqualFunc(names, want, func(name, ext string) bool { return filepath.Ext(name) == ext }) {
		x.t.Fatalf("the receiver has the files %q, %v; want %q", names, err, want)
	}
}

func (x *writing) pass(which func(*codec.SnapshotChunk) bool) {
	x.l.mu.Lock()
	defer x.l.mu.Unlock()
	x.l.toPeer = which
}

func (x *writing) restartReceiver() {
	x.r.Close()
	if err := x.to.store.Close(); err != nil {
		x.t.Fatal(err)
	}
	x.to = openSide(x.t, x.to.fs)
	x.r = x.l.receive(x.to, mib)
}

func TestDraftIsSentOnce(t *testing.T) {
	whileWriting(t, func(t *testing.T, x *writing) {
		x.wantFiles(".TEMP")
		x.sleep(time.Minute) // a writer may take longer than a peer may be silent
		info := x.commit()
		x.arrives(info)
		if p, in := x.s.Progress(), x.r.Intake(); p.Sent != info.Size || p.Size != info.Size || in.ID != info.ID() || in.Bytes != info.Size {
			t.Errorf("sender %+v, receiver %+v, want %d bytes once", p, in, info.Size)
		}
		if _, deleted := x.from.store.DeleteBefore(atStep.Index + 1); deleted {
			t.Error("the snapshot was deleted while its sender runs")
		}

		late := codec.SnapshotChunk{ID: codec.SnapshotID{Log: atStep}, Draft: 1}
		data := codec.SealData(codec.AppendSnapshotChunk(make([]byte, codec.DataHeaderSize), &late))
		x.l.down([]codec.Packet{{Message: x.s.cfg.Header, Data: data}})
		synctest.Wait()
		x.wantFiles(".snapshot")
	})
}

// TestDraftsDoNotMix: a write fails, and the next one has other bytes for the same log ID.
func TestDraftsDoNotMix(t *testing.T) {
	whileWriting(t, func(t *testing.T, x *writing) {
		x.w.Abort()
		if err := <-x.l.ended; !errors.Is(err, ErrAbandoned) {
			t.Fatalf("the sender ends with %v, want %v", err, ErrAbandoned)
		}
		x.begin(2)
		x.arrives(x.commit())
	})
}

// TestDraftIsCompletedDuringABreak: the next sender knows the ID from its start, and continues.
func TestDraftIsCompletedDuringABreak(t *testing.T) {
	whileWriting(t, func(t *testing.T, x *writing) {
		x.s.end()
		info := x.commit()
		x.send(1, info.ID())
		x.arrives(info)
		if sent := x.s.Progress().Sent; sent > info.Size-halfBytes {
			t.Errorf("%d of %d bytes were sent after the first half", sent, info.Size)
		}
	})
}

// TestDraftGivesWayToAnOlderSender: a new leader of a version before 0.6 sends its own snapshot.
func TestDraftGivesWayToAnOlderSender(t *testing.T) {
	whileWriting(t, func(t *testing.T, x *writing) {
		x.s.end()
		other := openSide(t, vfs.NewMem())
		info, state := other.take(t, atStep, 3*halfBytes, 1)
		x.s, x.state = x.l.send(other, info, nil), state
		x.arrives(info)
	})
}

func TestReceiverOfADraftRestarts(t *testing.T) {
	whileWriting(t, func(t *testing.T, x *writing) {
		x.r.Close()
		x.wantFiles()
		x.restartReceiver()
		x.arrives(x.commit())
	})
}

// TestIdentifiedDraftOutlastsARestart, and can be completed in the format of versions before 0.6.
func TestIdentifiedDraftOutlastsARestart(t *testing.T) {
	whileWriting(t, func(t *testing.T, x *writing) {
		x.pass(func(c *codec.SnapshotChunk) bool { return len(c.Bytes) == 0 })
		info := x.commit()
		x.sleep(2 * time.Second)
		x.s.end()
		x.restartReceiver()
		x.wantFiles(".part")
		x.pass(nil)
		x.s = x.l.send(x.from, info, nil)
		x.arrives(info)
		if sent := x.s.Progress().Sent; sent > info.Size-halfBytes {
			t.Errorf("%d of %d bytes were sent after the first half", sent, info.Size)
		}
	})
}

// TestDraftOnAFullDisk: the log takes the draft's space on one side.
func TestDraftOnAFullDisk(t *testing.T) {
	whileWriting(t, func(t *testing.T, x *writing) {
		x.to.store.GiveWay()
		x.write(x.state[:chunkBytes])
		if err := <-x.l.ended; !errors.Is(err, ErrRefused) || errors.Is(err, ErrDamaged) {
			t.Fatalf("the sender to a full disk ends with %v, want only %v", err, ErrRefused)
		}
		x.from.store.GiveWay()
		x.send(2, codec.SnapshotID{Log: atStep})
		if err := <-x.l.ended; !errors.Is(err, ErrAbandoned) {
			t.Fatalf("the sender from a full disk ends with %v, want %v", err, ErrAbandoned)
		}
	})
}
