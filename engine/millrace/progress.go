package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jedib0t/go-pretty/v6/progress"
	"golang.org/x/term"

	"github.com/millrace/millrace/engine"
)

// showProgress is [startProgress] for progress that is measured in bytes.
func showProgress(w io.Writer, what string, bytes func() int64) (end func()) {
	return startProgress(w, what, func() string { return size(bytes()) })
}

// startProgress writes an activity and its progress to w, once it has taken longer than a second.
// On a terminal it updates one line, and elsewhere it adds one every ten seconds. The returned
// function stops the display, and may be called more than once.
func startProgress(w io.Writer, what string, far func() string) (end func()) {
	const soon, rarely = time.Second, 10 * time.Second
	began, over := time.Now(), make(chan struct{})
	pause, before, after := rarely, "", "\n"
	if isTerminal(w) {
		pause, before, after = soon/2, "\r\x1b[K", ""
	}
	var display sync.WaitGroup
	// Goroutine: shows the progress; ended and awaited by the returned function.
	display.Go(func() {
		timer := time.NewTimer(soon)
		defer timer.Stop()
		for shown := false; ; shown = true {
			select {
			case <-timer.C:
				fmt.Fprintf(w, "%s%s (%v)%s", before, oneLine(withProgress(what, far())), time.Since(began).Round(time.Second), after)
				timer.Reset(pause)
			case <-over:
				if shown {
					fmt.Fprint(w, before)
				}
				return
			}
		}
	})
	return sync.OnceFunc(func() {
		close(over)
		display.Wait()
	})
}

func withProgress(what, far string) string {
	if far == "" {
		return what
	}
	return what + ": " + far
}

// display shows an activity until end is called, as [startProgress] does.
type display func(what string, far func() string) (end func())

func displayOn(w io.Writer) display {
	return func(what string, far func() string) func() { return startProgress(w, what, far) }
}

// groupsProgress combines the progress of groups that are processed at the same time, whose own
// lines would overwrite each other.
type groupsProgress struct {
	total int

	mu       sync.Mutex // each group and the display have a goroutine of their own
	finished int
	active   map[engine.GroupID]func() string
}

// displayFor returns the display for the activities of a group, which has one at a time.
func (p *groupsProgress) displayFor(group engine.GroupID) display {
	return func(what string, far func() string) func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.active == nil {
			p.active = map[engine.GroupID]func() string{}
		}
		p.active[group] = func() string { return withProgress(what, far()) }
		return func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.active, group)
		}
	}
}

func (p *groupsProgress) finishGroup() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finished++
}

// String returns the count, and the activity of the lowest group. Groups begin in ascending order,
// so that one has taken the longest.
func (p *groupsProgress) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	text := fmt.Sprintf("%d of %d done", p.finished, p.total)
	if len(p.active) > 0 {
		group := slices.Min(slices.Collect(maps.Keys(p.active)))
		text += fmt.Sprintf("; group %d: %s", group, p.active[group]())
	}
	return text
}

// fileOf returns the file behind an output, if there is one.
func fileOf(w io.Writer) (*os.File, bool) {
	if out, ok := w.(*output); ok {
		w = out.Writer
	}
	f, ok := w.(*os.File)
	return f, ok
}

func isTerminal(w io.Writer) bool {
	f, ok := fileOf(w)
	return ok && term.IsTerminal(int(f.Fd()))
}

// size formats a number of bytes, such as 1.20MB.
func size(bytes int64) string { return progress.FormatBytes(bytes) }

// reason holds the error that delays an activity. Another goroutine displays it.
type reason struct{ text atomic.Pointer[string] }

func (r *reason) set(err error) {
	text, _, _ := strings.Cut(err.Error(), "\n")
	text, _, _ = strings.Cut(text, "; ")
	text = oneLine(text)
	r.text.Store(&text)
}

// String returns the beginning of the last error.
func (r *reason) String() string {
	if text := r.text.Load(); text != nil {
		return *text
	}
	return ""
}

// display returns where an activity is shown.
func (c *cluster) display(stderr io.Writer) display {
	if c.show != nil {
		return c.show
	}
	return displayOn(stderr)
}

// progressClock has the time of a command's last progress, in any group. A group may wait for others,
// since hosts send only a few snapshots at a time.
type progressClock struct{ last atomic.Pointer[time.Time] }

func (p *progressClock) begin()               { p.last.CompareAndSwap(nil, new(time.Now())) }
func (p *progressClock) note()                { p.last.Store(new(time.Now())) }
func (p *progressClock) since() time.Duration { return time.Since(*p.last.Load()) }
