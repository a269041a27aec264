package main

import (
	"testing"
	"time"
)

func TestAnnouncedTimes(t *testing.T) {
	for seconds, want := range map[time.Duration]string{
		45: "45 seconds", 68: "1 minute", 85: "1.5 minutes", 110: "2 minutes", 150: "2.5 minutes", 205: "3 minutes", 11_000: "3 hours",
	} {
		if got := roughly(seconds * time.Second); got != want {
			t.Errorf("%d s are announced as %s, want %s", seconds, got, want)
		}
	}
	if got := exactly(68 * time.Second); got != "1m8s" {
		t.Errorf("a limit of 68 s is announced as %s", got)
	}
}
