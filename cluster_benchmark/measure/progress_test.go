package measure

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// steady answers a thousand writes a second.
type steady struct{ begun time.Time }

func (l *steady) Elapsed() time.Duration { return time.Since(l.begun) }
func (l *steady) Answered() uint64       { return uint64(time.Since(l.begun).Milliseconds()) }

// TestProgress: the line tells how far a load is and its rate, and stays within the terminal. A
// program gets whole lines, each marked.
func TestProgress(t *testing.T) {
	const line = "millrace  measure 0.2 of 10.0 s  1,000 put/s"
	for _, c := range []struct {
		columns int // 0 for a program
		want    string
	}{{200, "\r\x1b[K" + line}, {30, "\r\x1b[K" + line[:29]}, {1, "\r\x1b[K"}, {0, "> " + line + "\n"}} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			p := &Progress{w: &out}
			if c.columns > 0 {
				p = NewProgress(&out, func() int { return c.columns })
			}
			load, over := &steady{time.Now()}, make(chan struct{})
			time.AfterFunc(2*time.Second+redraw+1, func() { close(over) })
			warm := make(chan struct{})
			time.AfterFunc(2*time.Second, func() { close(warm) })
			<-warm
			if p.watch("millrace  measure", load, 2*time.Second, 12*time.Second, over); out.String() != c.want {
				t.Errorf("%d columns: %q, want %q", c.columns, out.String(), c.want)
			}
			if p.Clear(); c.columns == 0 && strings.Count(out.String(), "\n") != 1 {
				t.Errorf("a program is told %q", out.String())
			}
		})
	}
	(&Progress{}).Say("x")
}
