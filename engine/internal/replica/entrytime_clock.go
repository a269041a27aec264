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
	// OutageMax is the longest time for which a group is believed to have been stopped or suspended.
	OutageMax = 180 * 24 * time.Hour
	// catchUpMax is the largest lead of the log over a clock that is worth running at half rate for.
	catchUpMax = 24 * time.Hour
	// recentMax is how soon after its arrival a time must be applied to count as the present time.
	recentMax = ClockLeadMax / 2
	// leapReportedMin is the shortest accepted leap that is reported. Restarts cause shorter ones.
	leapReportedMin = time.Hour
	// clockSetMin is the year 2000, in milliseconds since 1970. An earlier time in the log comes from
	// a clock that was never set.
	clockSetMin = 946_684_800_000
)

// timekeeper chooses the time that a leader writes. The time in the log never goes back, so a leap
// into the future can't be undone, whereas a time that lags still measures durations correctly. In
// doubt, the timekeeper therefore does not leap.
//
// Nodes don't exchange their wall clocks. Instead, each member keeps an expected time: the newest
// time in the log, plus what has elapsed since on its monotonic clock. A leader writes
//
//   - its wall clock, if that is at most [ClockLeadMax] ahead of the expected time;
//   - its wall clock, if that is at most [OutageMax] ahead and the member has no evidence against it:
//     it has not seen the present time in the log since it started, or it is the only voter;
//   - the expected time, if the wall clock is further ahead;
//   - the log's time plus half of the elapsed time, until a wall clock that is behind has caught up.
//     If that would take days, all of the elapsed time.
//
// Only leaders use these rules, so they can't make replicas differ.
type timekeeper struct {
	r     *Replica
	clock func() int64 // see [Parts.WallClock]

	// uptime is the member's monotonic clock without gaps longer than OutageMax. All instants below
	// are on this scale, except for lastRound.
	uptime    consensus.Instant
	lastRound consensus.Instant
	pausedAt  consensus.Instant // end of the newest long gap between rounds; 0 for none

	expected reading // a lower bound of the group's present time
	floor    reading // the least time that this leader may write
	// checked says that expected is also close to the present time, since the member has seen a
	// recent time of a leader or written one itself.
	checked bool
	// unconfirmed is the part of expected that only this node's clock vouches for: long gaps between
	// rounds, and leaps that it wrote. A leader can refute it.
	unconfirmed time.Duration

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
func (x *reading) advance(now consensus.Instant, step time.Duration) {
	passed := time.Duration(now-x.at) / step
	x.millis, x.at = x.millis+int64(passed), x.at.Add(passed*step)
}

// raise replaces the reading by a later time.
func (x *reading) raise(millis int64, now consensus.Instant) {
	if millis > x.millis {
		*x = reading{millis, now}
	}
}

// leaderClock is what a follower knows about the time from the messages of its leader.
type leaderClock struct {
	id codec.LeaderID
	// lag is the follower's monotonic clock minus the leader's, from before anything was unconfirmed.
	// gained is by how much that difference has grown, as of the newest message.
	lag, gained time.Duration
	// The leader's entries above commit were uncommitted at the start of a period of recentMax, which
	// ends at recentUntil.
	commit      codec.Index
	recentUntil consensus.Instant
}

// clockWarning spaces the reports about a clock that stays wrong.
type clockWarning struct {
	kind     event.Kind // 0 if the clock is right
	next     consensus.Instant
	interval time.Duration
}

func newTimekeeper(r *Replica, clock func() int64) timekeeper {
	return timekeeper{r: r, clock: clock, uptime: r.now, lastRound: r.now}
}

// between returns the duration between two times in milliseconds, limited to a century.
func between(from, to int64) time.Duration {
	const century = 100 * 365 * 24 * 3600 * 1000
	return time.Duration(min(max(to-from, -century), century)) * time.Millisecond
}

// advanceUptime adds the time since the last round.
func (k *timekeeper) advanceUptime() {
	gap := time.Duration(k.r.now - k.lastRound)
	k.lastRound = k.r.now
	if gap > OutageMax {
		return
	}
	k.uptime = k.uptime.Add(gap)
	if gap > ClockLeadMax+k.r.cfg.HeartbeatInterval && k.expected.millis != 0 {
		k.unconfirmed += gap
		k.pausedAt = k.uptime
	}
}

// noteLeaderMessage is called with each append and heartbeat from the leader that this member follows.
func (k *timekeeper) noteLeaderMessage(m *codec.Message) {
	l := &k.leader
	lag := time.Duration(int64(k.uptime) - m.Stamp)
	if l.id != m.Vote.Leader {
		*l = leaderClock{id: m.Vote.Leader, lag: lag}
	}
	if k.unconfirmed == 0 {
		l.lag = lag
	}
	l.gained = lag - l.lag
	if m.Kind == codec.MessageAppend && k.uptime >= l.recentUntil {
		l.commit, l.recentUntil = m.Commit, k.uptime.Add(recentMax)
	}
}

// refuted returns the part of the unconfirmed time that the leader's clocks have not counted.
func (k *timekeeper) refuted() time.Duration { return min(max(k.leader.gained, 0), k.unconfirmed) }

// observe takes note of the newest applied time.
func (k *timekeeper) observe() {
	if k.r.applier.Time() == 0 {
		return
	}
	id := k.r.applier.TimeID()
	millis := int64(k.r.applier.Time())          // at least as new as id
	k.floor.millis = max(k.floor.millis, millis) // of an earlier leader, so it counts from the election
	if k.expected.millis != 0 {
		k.expected.advance(k.uptime, time.Millisecond)
	}
	l := &k.leader
	recent := id != k.applied && id.Leader == l.id && id.Index > l.commit && k.uptime < l.recentUntil
	k.applied = id
	k.expected.raise(millis, k.uptime)
	if recent {
		k.check(millis)
	}
}

// check compares the expected time and the wall clock with a time that the leader has just written.
func (k *timekeeper) check(written int64) {
	k.checked = true
	// This refutes the unconfirmed time beyond it. If the entry has only waited in a buffer during a
	// pause, the leader's next messages undo that.
	l := &k.leader
	k.unconfirmed = min(k.unconfirmed, between(written, k.expected.millis))
	l.lag, l.gained = l.lag+l.gained-k.unconfirmed, k.unconfirmed

	clock := k.clock()
	ahead, behind := between(k.expected.millis, clock), between(clock, written)
	mayHaveWaited := k.pausedAt != 0 && k.uptime < k.pausedAt.Add(recentMax)
	if !mayHaveWaited {
		ahead += k.refuted()
	}
	switch {
	case ahead > ClockLeadMax:
		k.warn(event.ClockAhead, ahead)
	case behind > ClockLeadMax:
		k.warnBehind(behind)
	default:
		k.warning = clockWarning{}
	}
}

// beginLeadership is called once this member is elected. A clock that is behind counts from here.
func (k *timekeeper) beginLeadership() {
	refuted := k.refuted()
	k.expected.millis -= refuted.Milliseconds()
	k.unconfirmed -= refuted
	k.floor = reading{int64(k.r.applier.Time()), k.uptime}
	k.floor.raise(k.expected.millis-k.unconfirmed.Milliseconds(), k.uptime)
	k.leader, k.warning = leaderClock{}, clockWarning{}
}

// trust makes the wall clock the expected time, if it is later.
func (k *timekeeper) trust() {
	k.observe()
	clock := k.clock()
	k.unconfirmed += min(max(between(k.expected.millis, clock), 0), OutageMax)
	k.expected.raise(clock, k.uptime)
}

// next returns the time for new entries, in milliseconds since 1970.
func (k *timekeeper) next() uint64 {
	k.observe()
	clock := k.clock()
	millis, refused := k.limit(clock)
	step := 2 * time.Millisecond
	if between(clock, k.floor.millis) > catchUpMax {
		step = time.Millisecond
	}
	k.floor.advance(k.uptime, step)
	k.floor.raise(millis, k.uptime)
	k.expected.raise(k.floor.millis, k.uptime)
	k.checked = true
	switch behind := between(clock, k.floor.millis); {
	case refused:
		k.warn(event.ClockAhead, -behind)
	case behind >= time.Second:
		k.warnBehind(behind)
	case behind <= 0:
		k.warning = clockWarning{}
	}
	return uint64(max(k.floor.millis, 1)) // 0 means that there is none
}

// limit returns the wall clock if this leader may leap to it, and otherwise the expected time.
func (k *timekeeper) limit(clock int64) (millis int64, refused bool) {
	if k.expected.millis != 0 {
		k.expected.advance(k.uptime, time.Millisecond)
	}
	ahead := between(k.expected.millis, clock)
	if ahead <= ClockLeadMax || k.expected.millis < clockSetMin {
		return clock, false
	}
	contradicted := k.checked && !k.onlyVoter()
	if contradicted || ahead > OutageMax {
		return k.expected.millis, true
	}
	k.unconfirmed += ahead
	if ahead >= leapReportedMin {
		k.r.notice(event.Notice{Kind: event.TimeLeapt, Waited: ahead})
	}
	return clock, false
}

func (k *timekeeper) onlyVoter() bool {
	m := k.r.core.Membership()
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; id != k.r.cfg.Node && m.IsVoter(id) {
			return false
		}
	}
	return true
}

func (k *timekeeper) warnBehind(behind time.Duration) {
	if behind > catchUpMax {
		k.warn(event.TimeFarAhead, behind)
	} else {
		k.warn(event.ClockBehind, behind)
	}
}

// warn reports a wrong clock at once, after a minute, and then at doubling intervals.
func (k *timekeeper) warn(kind event.Kind, by time.Duration) {
	w := &k.warning
	if w.kind != kind {
		*w = clockWarning{kind: kind, next: k.uptime, interval: time.Minute}
	}
	if k.uptime < w.next {
		return
	}
	w.next, w.interval = k.uptime.Add(w.interval), 2*w.interval
	k.r.notice(event.Notice{Kind: kind, Waited: by})
}
