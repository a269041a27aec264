package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestProgressIsShownAfterASecond, and then every ten seconds.
func TestProgressIsShownAfterASecond(t *testing.T) {
	t.Parallel()
	for lasts, want := range map[time.Duration]string{
		999 * time.Millisecond:  "",
		1001 * time.Millisecond: "saving: half (1s)\n",
		12 * time.Second:        "saving: half (1s)\nsaving: half (11s)\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var shown strings.Builder
			end := startProgress(&shown, "saving", func() string { return "half" })
			time.Sleep(lasts)
			end()
			if shown.String() != want {
				t.Errorf("work of %v shows %q, want %q", lasts, &shown, want)
			}
		})
	}
}
