package session

import "github.com/millrace/millrace/codec/contract"

// Clock is the session that holds the group's time. Its client is the leader, which acknowledges
// the present time, in milliseconds since 1970, as if that were a serial. So the time never goes
// back, and snapshots contain it. [NewID] never returns this ID.
const Clock contract.SessionID = 1 << 63

// Time returns the command that advances the time to millis. With tick, the state machine learns
// the time at once, instead of with the next write.
func Time(millis uint64, tick bool) Entry {
	e := Entry{Op: OpCommand, Session: Clock, Answered: millis}
	if tick {
		e.Serial = 1
	}
	return e
}

// IsTick reports whether the state machine must learn the entry's time at once.
func (e *Entry) IsTick() bool { return e.Session == Clock && e.Serial == 1 }

// Time returns the group's time in milliseconds since 1970, or 0 if no leader has set it.
func (t *Table) Time() uint64 {
	if clock := t.sessions[Clock]; clock != nil {
		return clock.answered
	}
	return 0
}

// HasClients reports whether the table has a session other than the clock.
func (t *Table) HasClients() bool {
	clients := len(t.sessions)
	if t.sessions[Clock] != nil {
		clients--
	}
	return clients > 0
}

// SetTime advances the time to millis, and ignores an earlier time.
func (t *Table) SetTime(millis uint64) {
	clock := t.sessions[Clock]
	if clock == nil {
		clock = &session{id: Clock}
		t.add(clock)
	}
	clock = t.touch(clock)
	t.acknowledge(clock, millis)
}
