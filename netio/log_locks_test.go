package netio

import (
	"bytes"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// lockingLog takes each lock of a transport before it writes a line, as a logger may that asks the
// node for its state.
type lockingLog struct {
	*logSink
	t  *testing.T
	tr *TCP
}

func startWithLockingLog(t *testing.T, cfg Config) (*TCP, *logSink) {
	l := &lockingLog{logSink: newLogSink(), t: t}
	cfg.Logger = slog.New(slog.NewTextHandler(l, nil))
	return start(t, cfg, newSink(), func(tr *TCP) { l.tr = tr }), l.logSink
}

func (l *lockingLog) Write(line []byte) (int, error) {
	locks := []*sync.Mutex{&l.tr.memoryMu}
	if l.lock(&l.tr.mu, line) {
		for _, s := range l.tr.slots {
			locks = append(locks, &s.mu)
		}
		l.tr.mu.Unlock()
	}
	for _, p := range *l.tr.peers.Load() {
		for _, s := range p.streams[codec.LaneControl:] {
			locks = append(locks, &s.mu)
		}
	}
	for _, mu := range locks {
		if l.lock(mu, line) {
			mu.Unlock()
		}
	}
	return l.logSink.Write(line)
}

// lock gives up after a while, so that the test fails instead of hanging.
func (l *lockingLog) lock(mu *sync.Mutex, line []byte) bool {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); !mu.TryLock(); <-tick.C {
		if time.Since(began) > waitTimeout/2 {
			l.t.Errorf("logged under a lock: %s", line)
			return false
		}
	}
	return true
}

func TestNothingIsLoggedUnderALock(t *testing.T) {
	onPipes(t, func(t *testing.T) {
		l := newPipeListener()
		_, log := startWithLockingLog(t, pipeConfig(2, l, noRoute))
		hello := helloFrom(1, 2, codec.LaneControl)
		hello.Address = "127.0.0.1:1"
		for range replacementsMax + 1 {
			rawPeerOn(t, clientAs(l.dial(t), hello.From), hello)
		}
		log.await(t, "two processes use the same node ID")

		c, _ := rawPeerOn(t, clientAs(l.dial(t), hello.From), hello)
		write(t, c, bytes.Repeat([]byte{0xff}, codec.MessageHeaderSize))
		log.await(t, "invalid data from a peer")
	})
}

func TestRefusedPacketsAreNotLoggedUnderALock(t *testing.T) {
	t.Parallel()
	cfg := testConfig(1)
	cfg.MessageBytesMax = 1 << 20
	a, log := startWithLockingLog(t, cfg)
	connect(t, a, 2, start(t, testConfig(2), newSink()).Addr())
	a.Send(codec.LaneAppend, []codec.Packet{forwardOf(2, 1, cfg.MessageBytesMax)})
	log.await(t, "larger than MessageBytesMax")
}
