package hosts

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func TestSilenceIsWaitedOutForAMinute(t *testing.T) {
	const waits, back = "Host a does not answer; waiting for up to a minute.", "Host a answers again."
	for name, c := range map[string]struct {
		outage      time.Duration
		interrupted bool
		told        []string
		lostAfter   time.Duration
	}{
		"a late heartbeat": {outage: 2 * time.Second},
		"a long outage":    {outage: 55 * time.Second, told: []string{waits, back}},
		"for good":         {outage: time.Hour, told: []string{waits}, lostAfter: time.Minute},
		"after Ctrl-C":     {outage: time.Hour, interrupted: true, told: []string{waits}, lostAfter: 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			run, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			if c.interrupted {
				interrupt()
			}
			var told []string
			cluster := &Cluster{Config: Config{Tell: func(text string) { told = append(told, text) }}, run: run, alive: t.Context()}
			watched, began := &watchedReader{Reader: strings.NewReader("a heartbeat")}, time.Now()
			defer time.AfterFunc(c.outage+heartbeat/2, func() { _, _ = io.ReadAll(watched) }).Stop()
			ctx, cancel := context.WithTimeout(t.Context(), c.outage+2*heartbeat)
			defer cancel()
			var lostAfter time.Duration
			cluster.watch(ctx, &host{Host: setting.Host{Name: "a"}}, watched, func(why error) {
				if errors.Is(why, errSilent) {
					lostAfter = time.Since(began)
				}
				cancel()
			})
			if !slices.Equal(told, c.told) || lostAfter != c.lostAfter {
				t.Errorf("%s: told %q and gave up after %v, want %q and %v", name, told, lostAfter, c.told, c.lostAfter)
			}
		})
	}
}
