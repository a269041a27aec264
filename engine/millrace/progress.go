package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jedib0t/go-pretty/v6/progress"
	"golang.org/x/term"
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
				text := what
				if far := far(); far != "" {
					text += ": " + far
				}
				fmt.Fprintf(w, "%s%s (%v)%s", before, oneLine(text), time.Since(began).Round(time.Second), after)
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
