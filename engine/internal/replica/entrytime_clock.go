package replica

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
)

// Limits of the [timekeeper]. Config.EntryTime in package engine documents them for users.
const (
	// ClockLeadMax is how far a clock may be ahead of the expected time and still be used.
	ClockLeadMax = 10 * time.Second
	// OutageMax is the longest time for which a group is believed to have been stopped or
	// suspended.
	OutageMax = 180 * 24 * time.Hour
	// catchUpMax is the largest lead of the log over a clock that is worth running at half rate
	// for.
	catchUpMax = 24 * time.Hour
	// recentMax is how soon after its arrival a time must be applied to count as the present time.
	recentMax = ClockLeadMax / 2
	// leapReportedMin is the shortest accepted leap that is reported. Restarts cause shorter ones.
	leapReportedMin = time.Hour
	// clockSetMin is the year 2000, in milliseconds since 1970. An earlier time in the log comes
	// from a clock that was never set.
	clockSetMin = 946_684_800_000
)

// timekeeper chooses the time that a leader writes. The time in the log never goes back, so a leap
// into the future can't be undone, whereas a time that lags still measures durations correctly. In
// doubt, the timekeeper therefore does not leap.
//
// Each member keeps an expected time: a time from the log, plus the time that has elapsed since on
// its monotonic clock. A leader raises it to the time that a majority's clocks agree on (see
// [clockPoll]), if that is at most [OutageMax] ahead. It then writes
//
//   - its wall clock, if that is at most [ClockLeadMax] ahead of the expected time;
//   - the expected time, if the wall clock is further ahead;
//   - the agreed time, if the wall clock is more than ClockLeadMax behind that;
//   - the log's time plus half of the elapsed time, if that is later still. If the clocks would
//     take days to catch up, all of the elapsed time.
//
// A leader that can't poll a majority follows its wall clock for up to OutageMax, if it is the only
// voter or has not seen the present time in the log since it started or was paused.
//
// Only leaders use these rules, so they can't make replicas differ.
type timekeeper struct {
	r     *common
	clock func() int64 // see [Parts.WallClock]

	// uptime is the member's monotonic clock without its pauses. All instants below
	// are on this scale, except for lastRound.
	uptime    consensus.Instant
	lastRound consensus.Instant
	pausedAt  consensus.Instant // of the newest pause; 0 for none

	expected reading // a lower bound of the group's present time
	floor    reading // the least time that this leader may write
	// checked says that expected is also close to the present time, since the member has seen a
	// recent time of a leader or written one itself.
	checked bool
	// written is the newest time that this leader wrote under the check of a majority. It does not
	// raise expected, or else small steps of the wall clock would add up.
	written int64

	poll    clockPoll
	applied codec.LogID // of the newest applied time
	leader  leaderClock
	warning clockWarning
}

// reading is a time, in milliseconds since 1970, and the instant at which it was the present time.
type reading struct {
	millis int64
	at     consensus.Instant
}

// advance moves the reading to now. Each millisecond of it takes step.
func (rd *reading) advance(now consensus.Instant, step time.Duration) {
	passed := time.Duration(now-rd.at) / step
	rd.millis += int64(passed)
	// Move by whole steps only. Setting at to now would lose the remainder in every call.
	rd.at = rd.at.Add(passed * step)
}

// raise replaces the reading by a later time.
func (rd *reading) raise(millis int64, now consensus.Instant) {
	if millis > rd.millis {
		*rd = reading{millis, now}
	}
}

// leaderClock lets a follower tell from its leader's messages whether an applied time is recent.
type leaderClock struct {
	id codec.LeaderID
	// The leader's entries above commit were uncommitted at the start of a period of recentMax,
	// which ends at recentUntil.
	commit      codec.Index
	recentUntil consensus.Instant
}

// clockWarning spaces the reports about a clock that stays wrong.
type clockWarning struct {
	fault    clockFault
	next     consensus.Instant
	interval time.Duration
}

// clockFault is how this node's clock differs from the time in the log. It is 0 if they agree.
type clockFault uint8

const (
	clockAhead clockFault = iota + 1
	clockBehind
	clockFarBehind
)

func newTimekeeper(r *common, clock func() int64) timekeeper {
	return timekeeper{r: r, clock: clock, uptime: r.now, lastRound: r.now}
}

// between returns the duration between two times in milliseconds, limited to a century.
func between(from, to int64) time.Duration {
	const century = 100 * 365 * 24 * 3600 * 1000
	return time.Duration(min(max(to-from, -century), century)) * time.Millisecond
}

// advanceUptime adds the time since the last round, unless that was a pause: a member can't tell
// whether it was suspended or its monotonic clock is faulty. An only voter has nobody to poll, and
// may have no rounds while it is idle.
func (tk *timekeeper) advanceUptime() {
	gap := time.Duration(tk.r.now - tk.lastRound)
	tk.lastRound = tk.r.now
	long := gap > ClockLeadMax+tk.r.cfg.HeartbeatInterval
	if long && (gap > OutageMax || !tk.onlyVoter()) {
		tk.checked = false
		tk.pausedAt = tk.uptime
		tk.poll = clockPoll{}
		return
	}
	tk.uptime = tk.uptime.Add(gap)
}

// noteLeaderMessage is called with each append and heartbeat from the leader that this member
// follows.
func (tk *timekeeper) noteLeaderMessage(m *codec.Message) {
	l := &tk.leader
	if l.id != m.Vote.Leader {
		*l = leaderClock{id: m.Vote.Leader}
	}
	if m.Kind == codec.MessageAppend && tk.uptime >= l.recentUntil {
		l.commit = m.Commit
		l.recentUntil = tk.uptime.Add(recentMax)
	}
}

// observe takes note of the newest applied time.
func (tk *timekeeper) observe() {
	if tk.r.applier.Time() == 0 {
		return
	}
	// The applier runs meanwhile. Reading the ID first makes millis at least as new as id.
	id := tk.r.applier.TimeID()
	millis := int64(tk.r.applier.Time())
	// A later time than the floor is an earlier leader's, so it counts from the election: floor.at
	// stays as it is.
	tk.floor.millis = max(tk.floor.millis, millis)
	if tk.expected.millis != 0 {
		tk.expected.advance(tk.uptime, time.Millisecond)
	}
	l := &tk.leader
	// An entry that was still uncommitted less than recentMax ago has about the present time.
	recent := id != tk.applied && id.Leader == l.id &&
		id.Index > l.commit && tk.uptime < l.recentUntil
	tk.applied = id
	if millis > tk.written {
		tk.expected.raise(millis, tk.uptime)
	}
	// Just after a pause, a message that seems new may have waited in a buffer all that time.
	mayHaveWaited := tk.pausedAt != 0 && tk.uptime < tk.pausedAt.Add(recentMax)
	if recent && !mayHaveWaited {
		tk.check(millis)
	}
}

// check compares the wall clock with a time that the leader has just written. The expected time
// starts again from there, so that the drift of the monotonic clock does not add up.
func (tk *timekeeper) check(written int64) {
	clock := tk.clock()
	ahead, behind := between(tk.expected.millis, clock), between(clock, written)
	tk.checked = true
	tk.expected = reading{written, tk.uptime}
	switch {
	case ahead > ClockLeadMax:
		tk.warn(clockAhead, ahead)
	case behind > ClockLeadMax:
		tk.warnBehind(behind)
	default:
		tk.warning = clockWarning{}
	}
}

// beginLeadership is called once this member is elected. A clock that is behind counts from here.
func (tk *timekeeper) beginLeadership() {
	tk.floor = reading{max(int64(tk.r.applier.Time()), tk.expected.millis), tk.uptime}
	tk.leader = leaderClock{}
	tk.warning = clockWarning{}
	tk.poll = clockPoll{}
	tk.written = 0
}

// needsPoll reports whether this leader has no idea of the present time, and awaits the voters'
// clocks.
func (tk *timekeeper) needsPoll() bool {
	return !tk.poll.settled && (!tk.checked || tk.expected.millis < clockSetMin) && !tk.onlyVoter()
}

// trust makes the wall clock the expected time, if it is later.
func (tk *timekeeper) trust() {
	tk.observe()
	tk.expected.raise(tk.clock(), tk.uptime)
}

// takeTime chooses the time for new entries, in milliseconds since 1970.
func (tk *timekeeper) takeTime() uint64 {
	tk.observe()
	clock := tk.clock()
	millis, refused := tk.advanceLimit(clock)
	// While the log is ahead of the clock, its time runs at half rate: it must not stand still, and
	// the clock can catch up. If that would take days, it runs at the full rate.
	step := 2 * time.Millisecond
	if between(millis, tk.floor.millis) > catchUpMax {
		step = time.Millisecond
	}
	tk.floor.advance(tk.uptime, step)
	tk.floor.raise(millis, tk.uptime)
	if tk.onlyVoter() || tk.expected.millis < clockSetMin {
		tk.expected.raise(tk.floor.millis, tk.uptime)
	} else {
		tk.written = tk.floor.millis
	}
	tk.checked = true
	switch behind := between(clock, tk.floor.millis); {
	case refused:
		tk.warn(clockAhead, -behind)
	case behind >= time.Second:
		tk.warnBehind(behind)
	case behind <= 0:
		tk.warning = clockWarning{}
	}
	return uint64(max(tk.floor.millis, 1)) // 0 means that there is none
}

// advanceLimit moves the expected time on, and returns the time that this leader takes for the
// present: its wall clock, unless that is too far ahead of the expected time or behind the agreed
// one.
func (tk *timekeeper) advanceLimit(clock int64) (millis int64, tooFarAhead bool) {
	if tk.expected.millis != 0 {
		tk.expected.advance(tk.uptime, time.Millisecond)
	}
	agreed := &tk.poll.agreed
	if agreed.millis != 0 {
		agreed.advance(tk.uptime, time.Millisecond)
		if tk.leapTo(agreed.millis) && between(clock, agreed.millis) > ClockLeadMax {
			return agreed.millis, false
		}
	}
	if between(tk.expected.millis, clock) <= ClockLeadMax || tk.expected.millis < clockSetMin {
		return clock, false
	}
	if tk.onlyVoter() && tk.leapTo(clock) {
		return clock, false
	}
	return tk.expected.millis, true
}

// leapTo raises the expected time, unless no outage explains that much. It reports whether the
// expected time has reached millis.
func (tk *timekeeper) leapTo(millis int64) bool {
	ahead := between(tk.expected.millis, millis)
	switch {
	case tk.expected.millis < clockSetMin:
		// The log has no real time yet, so any leap is allowed.
	case ahead > OutageMax:
		return false
	case ahead >= leapReportedMin:
		tk.r.notice(event.Warn("entry time jumped forward: "+
			"check the clocks of all nodes, unless the cluster was stopped or idle for that long", "waited", ahead))
	}
	tk.expected.raise(millis, tk.uptime)
	return true
}

func (tk *timekeeper) onlyVoter() bool {
	m := tk.r.core.Membership()
	return m != nil && m.IsOnlyVoter(tk.r.cfg.Node)
}

func (tk *timekeeper) warnBehind(behind time.Duration) {
	if behind > catchUpMax {
		tk.warn(clockFarBehind, behind)
	} else {
		tk.warn(clockBehind, behind)
	}
}

// warn reports a wrong clock at once, after a minute, and then at doubling intervals.
func (tk *timekeeper) warn(fault clockFault, by time.Duration) {
	w := &tk.warning
	if w.fault != fault {
		*w = clockWarning{fault: fault, next: tk.uptime, interval: time.Minute}
	}
	if tk.uptime < w.next {
		return
	}
	w.next = tk.uptime.Add(w.interval)
	w.interval *= 2
	switch fault {
	case clockAhead:
		tk.r.notice(event.Warn("clock of this node is ahead of the entry time, which is not following it: "+
			"check the clocks of all nodes, and if they are right, run millrace trust-clock", "waited", by))
	case clockBehind:
		tk.r.notice(event.Warn("clock of this node is behind the entry time: check the clocks of all nodes", "waited", by))
	case clockFarBehind:
		tk.r.notice(event.Warn("entry time is more than a day ahead of the clock of this node: "+
			"check the clocks of all nodes, and if they are right, import a backup with --reset-time", "waited", by))
	}
}

// forgetWritten is called when the member does not lead, since written holds for one leadership.
func (tk *timekeeper) forgetWritten() { tk.written = 0 }
