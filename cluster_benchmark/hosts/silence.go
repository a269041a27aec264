package hosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// Both ends of a connection send heartbeats. These times are multiples of their interval.
const (
	heartbeat = time.Second
	// silenceNoted is when the user is told that the run waits.
	silenceNoted = 3 * time.Second
	// silenceMax outlasts a change of Wi-Fi or a VPN that reconnects, as ssh does.
	silenceMax = time.Minute
	// silenceEndingMax applies instead once the run is interrupted or has failed.
	silenceEndingMax = 5 * time.Second
)

// watchedReader notices when nothing arrives.
type watchedReader struct {
	io.Reader
	heard atomic.Bool
}

func (w *watchedReader) Read(data []byte) (int, error) {
	n, err := w.Reader.Read(data)
	if n > 0 {
		w.heard.Store(true)
	}
	return n, err
}

// watch reports the length of the silence at each heartbeat, until ctx ends. It counts ticks, so
// the time for which this process was suspended is not held against the other end.
func (w *watchedReader) watch(ctx context.Context, report func(silence time.Duration)) {
	ticker := time.NewTicker(heartbeat)
	defer ticker.Stop()
	for silence := time.Duration(0); ctx.Err() == nil; {
		select {
		case <-ticker.C:
			if silence += heartbeat; w.heard.Swap(false) {
				silence = 0
			}
			report(silence)
		case <-ctx.Done():
		}
	}
}

// watch tells the user when a host falls silent, and calls giveUp if it stays so.
func (c *Cluster) watch(ctx context.Context, h *host, from *watchedReader, giveUp func(error)) {
	waiting := false
	from.watch(ctx, func(silence time.Duration) {
		switch {
		case silence >= silenceMax, silence >= silenceEndingMax && c.isEnding():
			giveUp(fmt.Errorf("%w for %.0f s", errSilent, silence.Seconds()))
		case silence >= silenceNoted:
			c.silences.Add(1)
			if !waiting {
				c.Tell(fmt.Sprintf("Host %s does not answer; waiting for up to a minute.", h.Name))
			}
			waiting = true
		case waiting:
			c.Tell(fmt.Sprintf("Host %s answers again.", h.Name))
			waiting = false
		}
	})
}

// isEnding reports whether the run was interrupted, or a host has failed.
func (c *Cluster) isEnding() bool {
	return c.run.Err() != nil || errors.As(context.Cause(c.alive), new(*Error))
}
