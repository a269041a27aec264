package snapshots

import (
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

// transferBesideWrites returns how long node 3 needs for a snapshot, while writes wait for a time.
func (c *large) transferBesideWrites(writing time.Duration) time.Duration {
	c.miss(3, 2*stateWrites)
	writes := site.Repeat(1, 4*time.Millisecond, writing, site.Submit(c.members[1][0], engine.Proposal{}))
	defer writes.Wait()
	began := time.Now()
	if c.rejoin(3) == 0 {
		c.t.Fatal("node 3 got no snapshot")
	}
	return time.Since(began)
}

func TestSendRateGovernsTheWritingForATransfer(t *testing.T) {
	const usual = shipment.RateLimited
	for name, rates := range map[string]struct {
		send, write int
		fast        bool
	}{
		"defaults":          {},
		"a higher rate":     {send: 10 * usual, fast: true},
		"no limit":          {send: -1, fast: true},
		"also a write rate": {send: 10 * usual, write: usual},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := large{padding: usual, adjust: func(cfg *engine.Config) {
				testbed.KeepOnlyForMembers(cfg)
				cfg.SnapshotBytesPerSecond, cfg.SnapshotWriteBytesPerSecond = rates.send, rates.write
			}}.start(t)
			if took := c.transferBesideWrites(2 * time.Second); (took < 750*time.Millisecond) != rates.fast {
				t.Errorf("the transfer took %v, where the default rate needs 1s", took)
			}
		})
	}
}

func TestTransferThatTheDefaultRateHoldsBackIsLogged(t *testing.T) {
	testenv.OnlyFull(t, "writes for 70 s of virtual time, and only the long form has the cases with a line")
	for name, test := range map[string]struct {
		bytes, leaderRate, groups int
		linkRate                  float64
		// at is the node whose lines are counted.
		at    engine.NodeID
		lines int
	}{
		"by the link":   {bytes: 20 << 20, linkRate: 300e3, at: 1},
		"by the sender": {bytes: 63 * shipment.RateLimited, at: 1, lines: 1},
		// A receiver is limited by the writes of its other groups.
		"by the receiver": {groups: 2, bytes: 63 * shipment.RateLimited, leaderRate: 2 * shipment.RateLimited, at: 3, lines: 1},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			if test.lines > 0 {
				testenv.OnlyLong(t, "it transfers 2 GiB")
			}
			var log testbed.LogLines
			c := large{padding: test.bytes, groups: test.groups, adjust: func(cfg *engine.Config) {
				testbed.KeepOnlyForMembers(cfg)
				if cfg.NodeID == 1 {
					cfg.SnapshotBytesPerSecond = test.leaderRate
				}
				if cfg.NodeID == test.at {
					cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
				}
			}}.start(t)
			c.Machine(3).Link.Set(time.Millisecond, test.linkRate)
			took := c.transferBesideWrites(70 * time.Second)
			if lines := log.Count("Config.SnapshotBytesPerSecond"); lines != test.lines || took < time.Minute {
				t.Errorf("%d lines name the setting after %v, want %d after more than a minute", lines, took, test.lines)
			}
		})
	}
}
