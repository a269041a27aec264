package netio

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

func TestReportsAreNotRepeated(t *testing.T) {
	if secured || eventLoops > 0 {
		return // it has no transport, so the other modes would repeat it
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := newLogSink()
		r := newReporter(log.logger())
		say := func(key string) { r.report(slog.LevelWarn, key, "said "+key) }
		for range 10 {
			say("dial 2 x")
			say("dial 3 x")
		}
		if n, m := log.count("said dial 2 x"), log.count("said dial 3 x"); n != 1 || m != 1 {
			t.Errorf("%d and %d lines at once, want one each", n, m)
		}
		time.Sleep(reportInterval)
		say("dial 2 x")
		if n, m := log.count("said dial 2 x"), log.count("repeated=9"); n != 2 || m != 1 {
			t.Errorf("%d lines after the interval, %d of them with nine repetitions", n, m)
		}
		for range 24 * 60 {
			time.Sleep(reportInterval / 2)
			say("dial 3 x")
		}
		if n := log.count("said dial 3 x"); n != 11 {
			t.Errorf("%d lines about a condition of half a day, want those at once and after 1, 2, 4 ... 512 minutes", n)
		}
		say("dial 2 x")
		time.Sleep(reportInterval)
		say("dial 2 x")
		if n := log.count("said dial 2 x"); n != 4 {
			t.Errorf("%d lines, want one for each return of the condition", n)
		}
	})
}

// TestOneWithManyAddressesDoesNotFillTheLog: addresses that were seen before keep lines of their
// own.
func TestOneWithManyAddressesDoesNotFillTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newLogSink()
		r := newReporter(log.logger())
		refuse := func(remote string) { r.reportRemote(slog.LevelWarn, RefusedTLS, remote, nil, "refused") }
		refuse("192.0.2.1")
		for i := range 10 * newcomersMax {
			refuse(fmt.Sprintf("2001:db8::%x", i))
		}
		if n := log.count("refused"); n != newcomersMax+1 {
			t.Errorf("%d lines, want one each for %d addresses and one for the others", n, newcomersMax)
		}
		time.Sleep(reportInterval)
		refuse("192.0.2.1")
		refuse("192.0.2.2")
		if n := log.count("remote=192.0.2."); n != 3 {
			t.Errorf("%d lines for two addresses after the interval, want 3 in all", n)
		}
	})
}

// TestNewReasonIsTold: a new reason of a known address is logged within a minute, even if port
// checks from there come between, which most handlers don't log.
func TestNewReasonIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newLogSink()
		r := newReporter(log.logger())
		refuse := func(level slog.Level, reason string, times int) {
			for range times {
				r.reportRemote(level, RefusedTLS, "192.0.2.1", errors.New(reason), "refused")
				time.Sleep(reportInterval / 4)
			}
		}
		refuse(slog.LevelDebug, "a probe", 1000)
		refuse(slog.LevelWarn, "expired", 1)
		if n := log.count("expired"); n != 1 {
			t.Errorf("%d lines after one that was not logged, want 1", n)
		}
		refuse(slog.LevelWarn, "expired", 1000)
		refuse(slog.LevelWarn, "another authority", 4)
		if n := log.count("another authority"); n != 1 {
			t.Errorf("%d lines for a new reason, want 1:\n%s", n, log.buf.String())
		}
		before := log.count("refused")
		refuse(slog.LevelWarn, "another authority", 60)
		if n := log.count("refused") - before; n != 4 {
			t.Errorf("%d lines for it in the next 15 minutes, want those after 1, 3, 7 and 15", n)
		}
	})
}

func TestCausesHaveNames(t *testing.T) {
	t.Parallel()
	seen := make(map[string]bool)
	for c := range CauseEnd {
		if c.String() == "" || seen[c.String()] {
			t.Errorf("cause %d is named %q", c, c)
		}
		seen[c.String()] = true
	}
	if CauseEnd.String() != fmt.Sprintf("Cause(%d)", len(causeNames)) {
		t.Errorf("%d names for %v", len(causeNames), CauseEnd)
	}
}

// TestPeerWithAnotherDisk: two nodes refuse each other again and again because of an incarnation.
// Each logs that once, with advice.
func TestPeerWithAnotherDisk(t *testing.T) {
	sampleModes(t)
	logs := [2]*logSink{newLogSink(), newLogSink()}
	up := newSink()
	up.verify = func(id codec.NodeID, i codec.Incarnation) error {
		if i != incarnation(int(id)) {
			return errors.New("not the one I know")
		}
		return nil
	}
	cfg := testConfig(2)
	cfg.Incarnation, cfg.Logger = incarnation(99), logs[1].logger()
	b := start(t, cfg, newSink())
	cfg = testConfig(1)
	cfg.Logger = logs[0].logger()
	a := start(t, cfg, up)
	a.SetPeers([]codec.Node{{ID: 2}})                    // a member before it dials
	b.SetPeers([]codec.Node{{ID: 1, Address: a.Addr()}}) // and before it is dialed, or node 2 could log the refusal twice
	a.SetPeers([]codec.Node{{ID: 2, Address: b.Addr()}})
	until(t, "refusals on both sides", func() bool {
		return a.Stats().By[DialRefused] > 20 && a.Stats().By[RefusedWrongIncarnation] > 20
	})
	for i, words := range []string{"with a different data directory than before", "by another data directory"} {
		logs[i].wait(t, "the line", func() bool { return logs[i].countLocked(words) > 0 })
		if n := logs[i].count(words); n != 1 { // there may be others, for example about an unknown address
			t.Errorf("node %d has %d lines with %q, want 1:\n%s", i+1, n, words, logs[i].buf.String())
		}
	}
}
