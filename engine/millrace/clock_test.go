package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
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

func TestWrongClockIsNotTrusted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		leader, followers time.Duration // ahead of this machine
		code              int
	}{
		"the leader's is wrong":   {time.Hour, 0, exitUsage},
		"this machine's is wrong": {time.Hour, 2 * time.Hour, 0},
	} {
		var trusted atomic.Bool
		node := func(id int, role string, ahead time.Duration) string {
			return fake(t, "", func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					trusted.Store(true)
				}
				w.Header().Set("Date", time.Now().Add(ahead).UTC().Format(http.TimeFormat))
				fmt.Fprintf(w, `{"cluster": "a", "node": %d, "role": %q, "members": [{"id": 1}, {"id": 2}, {"id": 3}]}`, id, role)
			})
		}
		at := []string{node(1, "leader", c.leader), node(2, "follower", c.followers), node(3, "follower", c.followers)}
		millrace(t, c.code, "trust-clock", "--at", strings.Join(at, ","))
		if trusted.Load() != (c.code == 0) {
			t.Errorf("%s: the clock is trusted: %t", name, trusted.Load())
		}
	}
}
