package main

import (
	"strings"
	"testing"
	"time"
)

func TestTrustClock(t *testing.T) {
	t.Parallel()
	for entryTime, want := range map[time.Duration]string{0: "have no time", time.Minute: "is trusted since entry"} {
		c := startCluster(t, 2, func(c *running) { c.entryTime = entryTime })
		if out := c.do("trust-clock"); !strings.Contains(out, want) {
			t.Errorf("with EntryTime %v: got %q, want %q", entryTime, out, want)
		}
		c.ends(2, "trust-clock", "now")
	}
}
