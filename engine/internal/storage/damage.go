package storage

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/wal"
)

// A log deletes its segments in order, and can't copy a frame that it can't read. So one damaged
// frame keeps all later segments on the disk, for all groups of a host, until its group purges it.
// If the group can't do that, the host needs an operator.

// damageReportInterval is how often a host reports damage that it can't heal, while its log grows.
const damageReportInterval = time.Minute

// heal makes the group purge an entry that the log can't read.
func (m *Member) heal(upTo codec.Index, cause error) {
	m.InRound(func() { m.Snapshots.Heal(upTo, cause) })
}

// watchDamage passes the damage that the log finds on to the members.
func (s *Storage) watchDamage() {
	log, ok := s.log.(optional.Reclaimer)
	if !ok {
		return
	}
	// reported needs no lock, since only one goroutine of the log calls the function.
	var reported time.Time
	log.OnDamage(func(id codec.GroupID, upTo codec.Index, cause error) {
		if m, _ := s.member(id); m != nil {
			m.heal(upTo, cause)
		}
		if s.cfg.OnlyGroup != 0 {
			// No other group is affected, and the member itself logs damage that it can't heal.
			return
		}
		err := s.checkHealable(wal.Damage{Group: id, Last: upTo, Cause: cause})
		if now := s.cfg.Now(); err != nil && now.Sub(reported) >= damageReportInterval {
			reported = now
			s.cfg.WAL.Logger.Error("the log frees no space for any group until a damaged entry is purged; "+
				`don't restart the host, which would not open; see "Log lines" in docs/operations.md`, "error", err)
		}
	})
}

// healKnown heals the damage that the log found before a group was open.
func (s *Storage) healKnown(id codec.GroupID, m *Member) {
	for _, d := range s.damage() {
		if d.Group == id {
			m.heal(d.Last, d.Cause)
		}
	}
}

// damage returns the entries that the log can't read and still needs.
func (s *Storage) damage() []wal.Damage {
	if log, ok := s.log.(optional.DamageReporter); ok {
		return log.Damage()
	}
	return nil
}

// CheckDamage returns an error if the log has damage that no group is going to purge.
func (s *Storage) CheckDamage() error {
	for _, d := range s.damage() {
		if err := s.checkHealable(d); err != nil {
			return err
		}
	}
	return nil
}

// checkHealable returns an error that says what to do, unless the group can purge the damage.
func (s *Storage) checkHealable(d wal.Damage) error {
	m, _ := s.member(d.Group)
	var advice string
	switch {
	case m == nil:
		advice = "is not open: open it, or remove it from this host"
	case !m.Snapshots.CanPurge():
		advice = "takes no snapshots: remove it from this host and add it again, or replace the host"
	default:
		return nil
	}
	return fmt.Errorf("entry %d of group %d can't be read, and the group %s: %w", d.Last, d.Group, advice, d.Cause)
}
