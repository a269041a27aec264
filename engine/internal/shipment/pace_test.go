package shipment

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/wal/vfs"
)

const mib = 1 << 20

// TestPaceLimitsOnlyWhileWritesWait: a worker that could move 1,000 MiB/s runs beside a log whose
// entries wait for some of the time.
func TestPaceLimitsOnlyWhileWritesWait(t *testing.T) {
	const chunk, tick, seconds = 256 << 10, 250 * time.Microsecond, 20
	for _, c := range []struct {
		name        string
		wait, every time.Duration
		least, most int // MiB/s
	}{
		{"idle", 0, time.Second, 1000, 1000},
		{"a few fast writes", time.Millisecond, 100 * time.Millisecond, 900, 1000},
		{"a few slow writes", 20 * time.Millisecond, 100 * time.Millisecond, 32, 38},
		{"saturated", time.Millisecond, time.Millisecond, 32, 33},
		{"a log that can't commit", 50 * time.Millisecond, 50 * time.Millisecond, 32, 35},
		{"one long stall", time.Hour, seconds * time.Second, 970, 1000},
	} {
		for _, flow := range []Flow{Writing, Sending, Receiving} {
			p, moved := NewPace(chunk), 0
			worker := p.Throttle(flow)
			for at := time.Duration(0); at < seconds*time.Second; at += tick {
				now := time.Unix(1, 0).Add(at)
				if at%c.every == 0 {
					p.Waited(now, c.wait)
				}
				if worker.Wait(now, chunk) == 0 {
					moved += chunk
				}
			}
			if got := moved / seconds / mib; got < c.least || got > c.most {
				t.Errorf("%s, flow %d: %d MiB/s, want %d to %d", c.name, flow, got, c.least, c.most)
			}
		}
	}
}

// TestReceiverSetsThePace: a sender without a limit follows its peer's rate, and repeats nothing.
// The peer has smaller chunks.
func TestReceiverSetsThePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, l := openSide(t, vfs.NewMem()), openSide(t, vfs.NewMem()), newLink(t)
		info, state := from.take(t, atStep, 4*mib, 1)
		l.pace = NewPace(chunkBytes / 4)
		l.pace.Waited(time.Now(), time.Second)
		r := l.receive(to, mib)
		began := time.Now()
		s := l.send(from, info, nil)
		<-l.done
		to.holds(t, info, state)
		if took, p := time.Since(began), s.Progress(); took < 50*time.Millisecond || p.Again > 0 {
			t.Errorf("%+v took %v at %d bytes a second", p, took, RateLimited)
		}
		s.end()
		r.Close()
	})
}
