package shipment

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/wal/vfs"
)

const mib = 1 << 20

// bottleneck is a model of a link or disk that a log and one sender share. Chunks in flight get all of it, and the log gets the rest.
type bottleneck struct {
	capacity float64 // bytes per second
	demand   float64 // of the log, which catches up on what it could not write
	frame    int     // bytes
	noise    float64 // greatest share of the capacity that other programs take, drawn every 50 ms
	deadPeer bool    // another sender waits for replies that never come
}

// run returns the bytes per second that the log and the snapshot get in a minute.
func (b bottleneck) run() (log, snapshot float64) {
	const chunk, window, tick, ticks = 256 << 10, 4 * mib, time.Millisecond, 60_000
	p, rng, now := NewPace(chunk), rand.New(rand.NewPCG(1, 2)), time.Unix(1, 0)
	sender, other := p.Throttle(Sending), p.Throttle(Sending)
	other.SetBusy(b.deadPeer)
	var flying, backlog, written, share float64
	for i := range ticks {
		now = now.Add(tick)
		for flying < window && sender.Wait(now, chunk) == 0 {
			flying += chunk
		}
		if i%50 == 0 {
			share = 1 - b.noise*rng.Float64()
		}
		room := b.capacity * share * tick.Seconds()
		sent := min(flying, room)
		backlog += b.demand * tick.Seconds()
		wrote := min(backlog, room-sent)
		flying, backlog, snapshot, log = flying-sent, backlog-wrote, snapshot+sent, log+wrote
		for written += wrote; written >= float64(b.frame); written -= float64(b.frame) {
			p.Committed(1, b.frame)
		}
		sender.SetBusy(flying > 0)
	}
	seconds := (ticks * tick).Seconds()
	return log / seconds, snapshot / seconds
}

// TestPaceTakesWhatTheLogLeaves: the bounds are shares of the mean capacity.
func TestPaceTakesWhatTheLogLeaves(t *testing.T) {
	for _, c := range []struct {
		name                string
		b                   bottleneck
		logMin, snapshotMin float64
	}{
		{"idle", bottleneck{capacity: 1000 * mib, frame: 100}, 0, 0.99},
		{"a write a second", bottleneck{capacity: 200 * mib, demand: 100, frame: 100}, 0, 0.7},
		{"a third", bottleneck{capacity: 300 * mib, demand: 100 * mib, frame: 64 << 10}, 0.33, 0.12},
		{"saturated", bottleneck{capacity: 200 * mib, demand: 1000 * mib, frame: 64 << 10}, 0.8, 0.12},
		{"saturated and slow", bottleneck{capacity: 10 * mib, demand: 100 * mib, frame: 16 << 10}, 0.8, 0.1},
		{"saturated and noisy", bottleneck{capacity: 200 * mib, demand: 1000 * mib, frame: 64 << 10, noise: 0.5}, 0.8, 0.12},
		{"saturated, with a dead peer", bottleneck{capacity: 200 * mib, demand: 1000 * mib, frame: 64 << 10, deadPeer: true}, 0.8, 0.1},
	} {
		log, snapshot := c.b.run()
		mean := c.b.capacity * (1 - c.b.noise/2)
		t.Logf("%s: the log gets %.2f, the snapshot %.2f", c.name, log/mean, snapshot/mean)
		if log < c.logMin*mean || snapshot < c.snapshotMin*mean {
			t.Errorf("%s: want at least %.2f and %.2f", c.name, c.logMin, c.snapshotMin)
		}
	}
}

// TestPaceHasFloors: the log stands still whenever a snapshot may move, so no rate is low enough.
func TestPaceHasFloors(t *testing.T) {
	const chunk, seconds = 64 << 10, 60
	for _, frame := range []int{10, 200 << 10} {
		p, now := NewPace(chunk), time.Unix(1, 0)
		writer := p.Throttle(Writing)
		log, moved := frame, 0
		for i := range seconds * 1000 {
			now = now.Add(time.Millisecond)
			for p.Rate() != 0 && writer.Wait(now, chunk) == 0 {
				moved += chunk
			}
			if p.phase != running || i == 0 {
				p.Committed(1, frame)
				log += frame
			}
		}
		if least := max(seconds*RateMin/2, log/LogRatioMax*9/10); moved < least || moved > 3*least {
			t.Errorf("%d bytes were written beside %d of the log, want %d to three times that", moved, log, least)
		}
	}
}

// TestPaceForgetsAnOldRate: the log may be busy by the time of the next snapshot.
func TestPaceForgetsAnOldRate(t *testing.T) {
	p, now := NewPace(chunkBytes), time.Unix(1, 0)
	writer := p.Throttle(Writing)
	writer.Wait(now, 1)
	writer.Wait(now.Add(runFirst), 1)
	if writer.Wait(now.Add(runFirst+pauseMin), 1); p.Rate() != 0 {
		t.Fatalf("the rate beside an idle log is %d, want no limit", p.Rate())
	}
	if writer.Wait(now.Add(time.Minute), 1); p.Rate() != RateStart {
		t.Fatalf("the next snapshot starts at %d, want %d", p.Rate(), RateStart)
	}
}

// TestReceiverSetsThePace: a sender without a limit follows its peer's rate, and repeats nothing. The peer has smaller chunks.
func TestReceiverSetsThePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, l := openSide(t, vfs.NewMem()), openSide(t, vfs.NewMem()), newLink(t)
		info, state := from.take(t, atStep, 2*mib, 1)
		l.pace = NewPace(chunkBytes / 4)
		r := l.receive(to, mib)
		began := time.Now()
		s := l.send(from, info, nil)
		<-l.done
		to.holds(t, info, state)
		if took, p := time.Since(began), s.Progress(); took < 50*time.Millisecond || p.Again > 0 {
			t.Errorf("%+v took %v at %d bytes a second", p, took, RateStart)
		}
		s.end()
		r.Close()
	})
}
