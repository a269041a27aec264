package engine

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/wal"
)

// A log deletes its segments in order, and can't copy a frame that it can't read. So one damaged
// frame keeps all later segments on the disk, for all groups of a host, until its group purges it.
// If the group can't do that, the host needs an operator.

// damageReportInterval is how often a host reports damage that it can't heal, while its log grows.
const damageReportInterval = time.Minute

// heal makes the group purge an entry that its log can't read.
func (r *Raft) heal(upTo Index, cause error) {
	r.box.RunInRound(func() { r.loop.snapshots.Heal(upTo, cause) })
}

// healKnown heals the damage that the host's log found while the group was closed.
func (r *Raft) healKnown() {
	for _, d := range r.hosted.host.damage() {
		if d.Group == r.group {
			r.heal(d.Last, d.Cause)
		}
	}
}

// damageHandler returns the function for [wal.Log.OnDamage], which one goroutine calls.
func (h *Host) damageHandler(c *Config) func(GroupID, Index, error) {
	logger := c.logger(ComponentLog)
	var reported time.Time
	return func(id GroupID, upTo Index, cause error) {
		if r, open := h.Group(id); open {
			r.heal(upTo, cause)
		}
		err := h.checkHealable(wal.Damage{Group: id, Last: upTo, Cause: cause})
		if err != nil && time.Since(reported) >= damageReportInterval {
			reported = time.Now()
			logger.Error("the log frees no space for any group until a damaged entry is purged", "error", err)
		}
	}
}

// damage returns the entries that the log can't read and still needs.
func (h *Host) damage() []wal.Damage {
	if log, ok := h.log.(optional.DamageReporter); ok {
		return log.Damage()
	}
	return nil
}

// checkDamage returns an error if the log has damage that no group is going to purge.
func (h *Host) checkDamage() error {
	for _, d := range h.damage() {
		if err := h.checkHealable(d); err != nil {
			return fmt.Errorf("host %d: its log frees no space, and would not open again: %w", h.cfg.NodeID, err)
		}
	}
	return nil
}

// checkHealable returns an error that says what to do, unless the group can purge the damage.
func (h *Host) checkHealable(d wal.Damage) error {
	r, open := h.Group(d.Group)
	var advice string
	switch {
	case !open:
		advice = "is not open: open it, or remove it from this host"
	case !r.loop.snapshots.CanPurge():
		advice = "takes no snapshots: remove it from this host and add it again, or replace the host"
	default:
		return nil
	}
	return fmt.Errorf("entry %d of group %d can't be read, and the group %s: %w", d.Last, d.Group, advice, d.Cause)
}
