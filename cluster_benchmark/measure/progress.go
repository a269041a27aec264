package measure

import (
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Progress is the live line. The zero value prints nothing.
type Progress struct {
	w       io.Writer
	columns func() int // nil for a line for each state
}

// NewProgress returns a live line for a terminal. columns returns its current width.
func NewProgress(w io.Writer, columns func() int) *Progress { return &Progress{w, columns} }

// linePrefix begins each state that a process tells another.
const linePrefix = "> "

const redraw = 200 * time.Millisecond

// Say shows a text until the next one. It is cut before the last column of the terminal, because a
// wrapped line can't be erased.
func (p *Progress) Say(text string) {
	text = setting.PlainLine(text)
	switch {
	case p.w == nil:
	case p.columns != nil:
		runes := []rune(text)
		fmt.Fprintf(p.w, "\r\x1b[K%s", string(runes[:min(len(runes), max(0, p.columns()-1))]))
	case text != "":
		fmt.Fprintf(p.w, "%s%s\n", linePrefix, text)
	}
}

// Clear erases the line.
func (p *Progress) Clear() { p.Say("") }

// watch shows a load until the channel is closed, with its rate since the call. It lasts from one
// time of the load to another.
func (p *Progress) watch(label string, l interface {
	Elapsed() time.Duration
	Answered() uint64
}, from, to time.Duration, over <-chan struct{}) {
	begun, before := l.Elapsed(), l.Answered()
	ticker := time.NewTicker(redraw)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			now := l.Elapsed()
			rate := float64(l.Answered()-before) / max(now-begun, 1).Seconds()
			p.Say(fmt.Sprintf("%s %.1f of %.1f s  %s put/s", label, min(now-from, to-from).Seconds(), (to - from).Seconds(), setting.Count(rate)))
		case <-over:
			return
		}
	}
}
