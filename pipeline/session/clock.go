package session

// Clock is the session that holds the group's time. Its client is the leader, which acknowledges the present time as if that were a serial,
// in milliseconds since 1970. So the time never goes back, and snapshots contain it. Nodes of versions before 0.4 keep it, too: to them it is a
// session like any other. [NewID] never returns this ID.
const Clock ID = 1 << 63

// Time returns the command that sets the time, unless that is later already. With tick, the state machine is to be told of it at once.
func Time(millis uint64, tick bool) Entry {
	e := Entry{Op: OpCommand, Session: Clock, Answered: millis}
	if tick {
		e.Serial = 1 // to versions before 0.4 it is acknowledged like 0, and has no effect of its own
	}
	return e
}

// IsTick reports whether the state machine is to be told of the time that the entry sets.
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
	_, clock := t.sessions[Clock]
	return len(t.sessions) > 1 || (len(t.sessions) == 1 && !clock)
}

// SetTime sets the time, unless that is later already. A table without a clock gets one: it may come from a node of a version before 0.4, which had
// evicted it.
func (t *Table) SetTime(millis uint64) {
	clock := t.sessions[Clock]
	if clock == nil {
		clock = &session{id: Clock}
		t.add(clock)
	}
	t.acknowledge(t.renew(clock), millis)
}
