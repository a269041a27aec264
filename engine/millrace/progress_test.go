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

func TestProgressOfGroupsNamesTheSlowest(t *testing.T) {
	p := &groupsProgress{total: 9}
	end := p.displayFor(3)("saving", func() string { return "1MB" })
	p.displayFor(5)("waiting", func() string { return "" })
	if got, want := p.String(), "0 of 9 done; group 3: saving: 1MB"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	end()
	p.finishGroup()
	if got, want := p.String(), "1 of 9 done; group 5: waiting"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
