package simulation

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
)

// gaps are the mean times between two faults of a class: the shortest and the longest that a seed
// may draw. Other classes occur per message or per node.
var gaps = map[Class][2]time.Duration{
	ClassReplay:      {50 * time.Millisecond, 2 * time.Second},
	ClassDelay:       {time.Second, 10 * time.Second},
	ClassClog:        {time.Second, 10 * time.Second},
	ClassPartition:   {time.Second, 12 * time.Second},
	ClassReset:       {300 * time.Millisecond, 5 * time.Second},
	ClassKill:        {2 * time.Second, 20 * time.Second},
	ClassPowerCut:    {2 * time.Second, 15 * time.Second},
	ClassAllDown:     {8 * time.Second, 30 * time.Second},
	ClassStop:        {3 * time.Second, 15 * time.Second},
	ClassOutage:      {8 * time.Second, 30 * time.Second},
	ClassPause:       {2 * time.Second, 12 * time.Second},
	ClassStall:       {3 * time.Second, 20 * time.Second},
	ClassSyncError:   {4 * time.Second, 20 * time.Second},
	ClassShortWrite:  {4 * time.Second, 20 * time.Second},
	ClassNoSpace:     {5 * time.Second, 25 * time.Second},
	ClassReadError:   {time.Second, 6 * time.Second},
	ClassRot:         {500 * time.Millisecond, 4 * time.Second},
	ClassLostWrite:   {500 * time.Millisecond, 4 * time.Second},
	ClassStrayWrite:  {500 * time.Millisecond, 4 * time.Second},
	ClassWipe:        {100 * time.Millisecond, time.Second},
	ClassSnapshotRot: {50 * time.Millisecond, 500 * time.Millisecond},
	ClassReversion:   {3 * time.Millisecond, 30 * time.Millisecond},

	ClassLearner:   {600 * time.Millisecond, 5 * time.Second},
	ClassPromote:   {100 * time.Millisecond, 700 * time.Millisecond},
	ClassDemote:    {400 * time.Millisecond, 3 * time.Second},
	ClassRemove:    {time.Second, 6 * time.Second},
	ClassReplace:   {120 * time.Millisecond, 1200 * time.Millisecond},
	ClassQuorum:    {time.Second, 8 * time.Second},
	ClassJoint:     {2 * time.Second, 12 * time.Second},
	ClassPriority:  {time.Second, 10 * time.Second},
	ClassAddress:   {time.Second, 10 * time.Second},
	ClassRefusable: {time.Second, 8 * time.Second},
	ClassTransfer:  {300 * time.Millisecond, 4 * time.Second},
	ClassElect:     {time.Second, 8 * time.Second},
	ClassForget:    {time.Second, 8 * time.Second},
	ClassSwitch:    {time.Second, 8 * time.Second},
	ClassHeartbeat: {300 * time.Millisecond, 4 * time.Second},
	ClassRestore:   {300 * time.Millisecond, 4 * time.Second},
	ClassProgram:   {300 * time.Millisecond, 4 * time.Second},

	ClassSetBack:  {30 * time.Millisecond, 300 * time.Millisecond},
	ClassLeftover: {300 * time.Millisecond, 3 * time.Second},

	ClassHang: {time.Second, 10 * time.Second},
	ClassSlow: {time.Second, 10 * time.Second},

	ClassRepair: {500 * time.Millisecond, 5 * time.Second},
	ClassFill:   {300 * time.Millisecond, 4 * time.Second},
	ClassVolume: {500 * time.Millisecond, 5 * time.Second},
}

// shares are the fractions of seeds in which a class is on, if not one half.
var shares = map[Class]float64{
	ClassRot: 0.65, ClassLostWrite: 0.65, ClassStrayWrite: 0.65, ClassWipe: 0.8, ClassSnapshotRot: 0.85, ClassReversion: 0.22,
	ClassLearner: 0.75, ClassPromote: 0.75, ClassJoint: 0.65, ClassFuture: 0.6, ClassPause: 0.6, ClassBurst: 0.7,
	ClassProgram: 0.7, ClassReplace: 0.65,
	ClassImport: 0.25, ClassSetBack: 0.38, ClassLeftover: 0.35,
	ClassRepair: 0.5, ClassFill: 0.4, ClassVolume: 0.35,
}

// faults decides which faults occur in a run.
//
// Owner: the run.
type faults struct {
	s                   *run
	on                  [ClassEnd]bool
	level               [ClassEnd]float64    // probability, or mean seconds between faults
	rolls               [ClassEnd]*rand.Rand // random numbers during the run
	injected            [ClassEnd]int
	delayMin, delayMean time.Duration
}

// levels are the ranges of probabilities, per message or pause, of the classes that occur that way.
var levels = map[Class][2]float64{
	ClassLoss:      {0.001, 0.3},
	ClassDuplicate: {0.005, 0.5},
	ClassCorrupt:   {0.0005, 0.01},
	ClassFuture:    {0.001, 0.02},
	ClassBurst:     {0.6, 1},
	ClassClock:     {1, 1},
	ClassImport:    {1, 1},
	ClassReading:   {0.3, 1},
}

// init decides which classes are on in this seed, and how frequent. A tenth of the seeds have none,
// and a quarter have no membership changes.
func (f *faults) init(s *run) {
	f.s = s
	general := stream(s.seed, streamClasses)
	calm, fixed := general.IntN(10) == 0, general.IntN(4) == 0
	for c := range ClassEnd {
		r := stream(s.seed, streamClasses+1+uint64(c))
		f.rolls[c] = stream(s.seed, streamClassesDrawn+uint64(c))
		share, ok := shares[c]
		if !ok {
			share = 0.5
		}
		f.on[c] = r.Float64() < share && !calm && !s.opts.off(c) && !(fixed && c.changesMembership())
		if g, ok := gaps[c]; ok {
			f.level[c] = logUniform(r, g[0].Seconds(), g[1].Seconds())
		} else {
			f.level[c] = logUniform(r, levels[c][0], levels[c][1])
		}
		if c == ClassDelay {
			f.delayMin = time.Duration(r.Int64N(int64(30 * time.Millisecond)))
			f.delayMean = logDuration(r, time.Millisecond, 100*time.Millisecond)
		}
	}
	if s.trial != nil {
		f.onlyTested()
	}
	if s.opts.OnDisk {
		f.on[ClassLeftover] = false // the earlier cluster keeps its state in memory
	}
	if s.isEarlier {
		f.onlyGrowth()
	}
	if len(s.groups) > 1 {
		f.share()
	}
	if f.on[ClassReversion] {
		f.on[ClassWipe], f.on[ClassSetBack] = false, false // an old disk image does not know the peers' incarnations
	}
	if f.on[ClassSetBack] {
		f.on[ClassWipe] = false
	}
}

func (f *faults) count(c Class) { f.injected[c]++ }

// struck returns how many faults have been injected that may keep a node from answering. Delays
// count by their length instead; see [cluster.noteDelay].
func (f *faults) struck() (n int) {
	for c, count := range f.injected {
		if c := Class(c); c.hinders() {
			n += count
		}
	}
	return n
}

func (f *faults) begin() {
	for c := range ClassEnd {
		if _, timed := gaps[c]; timed && f.on[c] {
			f.later(c)
		}
	}
}

func (f *faults) later(c Class) {
	f.s.after(exponential(f.rolls[c], time.Duration(f.level[c]*float64(time.Second))), func() {
		if f.s.healing {
			return
		}
		f.s.note(50, uint64(c))
		f.strike(c, f.rolls[c])
		f.later(c)
	})
}

// strikes draws whether a class with a probability occurs now.
func (f *faults) strikes(c Class) bool {
	if !f.on[c] || f.s.healing || f.rolls[c].Float64() >= f.level[c] {
		return false
	}
	f.count(c)
	return true
}

// loses draws whether a message is lost. That is rarer on the append lane, where it ends the
// connection.
func (f *faults) loses(lane codec.Lane) bool {
	if lane == codec.LaneAppend && f.rolls[ClassLoss].IntN(8) > 0 {
		return false
	}
	return f.strikes(ClassLoss)
}

// delay returns the additional latency of a message.
func (f *faults) delay(spike bool) time.Duration {
	if !f.on[ClassDelay] || f.s.healing {
		return 0
	}
	d := f.delayMin + exponential(f.rolls[ClassDelay], f.delayMean)
	if spike {
		d += time.Duration(f.rolls[ClassDelay].Int64N(int64(700 * time.Millisecond)))
	}
	return d
}

// campaignDelay returns the additional latency of a request to campaign. These requests are rare,
// and obeying a late one would be a serious fault.
func (f *faults) campaignDelay() time.Duration {
	r := f.rolls[ClassDelay]
	if !f.on[ClassDelay] || f.s.healing || r.IntN(2) == 0 {
		return 0
	}
	return exponential(r, f.s.shape.heartbeat/2)
}

func (f *faults) corrupts(b []byte) []byte {
	if !f.strikes(ClassCorrupt) {
		return nil
	}
	r, bad := f.rolls[ClassCorrupt], bytes.Clone(b)
	at := r.IntN(len(bad))
	bad[at] ^= 1 << r.IntN(8)
	return bad
}

// forges returns a copy of an append whose single entry has an unknown kind and a correct checksum,
// or nil.
func (f *faults) forges(b []byte, m codec.FrameMeta) []byte {
	if m.Count != 1 || m.HeaderOnly || !f.strikes(ClassFuture) {
		return nil
	}
	const kindAt, crcAt = 1, 48 // within a frame
	b = bytes.Clone(b)
	frame := b[codec.MessageHeaderSize:]
	frame[kindAt] = byte(codec.EntryRestore) + 1 + byte(f.rolls[ClassFuture].IntN(8))
	binary.LittleEndian.PutUint32(frame[crcAt:], codec.UpdateChecksum(codec.Checksum(frame[:crcAt]), frame[codec.FrameHeaderSize:]))
	return b
}

// repeats draws whether a message arrives again, and how much later.
func (f *faults) repeats() (late time.Duration, again bool) {
	if !f.strikes(ClassDuplicate) {
		return 0, false
	}
	return exponential(f.rolls[ClassDuplicate], 20*time.Millisecond), true
}

// bursts returns how often the timers of a paused process fire before it reads its messages.
func (f *faults) bursts() int {
	if !f.strikes(ClassBurst) {
		return 0
	}
	return 1 + f.rolls[ClassBurst].IntN(6)
}

// reading returns the load of a state machine at start.
func (f *faults) reading() (l load) {
	if f.strikes(ClassReading) {
		l.hangs = f.s.now + int64(logDuration(f.rolls[ClassReading], f.s.shape.timeout/4, 20*f.s.shape.timeout))
	}
	return l
}

// readFails draws whether a read fails while a log is opened.
func (f *faults) readFails() bool {
	return f.on[ClassReadError] && !f.s.healing && f.rolls[ClassReadError].IntN(8) == 0
}

// clockRate returns the rate of a node's clock in thousandths. Linux corrects clocks by up to a
// tenth.
func (f *faults) clockRate() int64 {
	rate := 900 + f.rolls[ClassClock].Int64N(201)
	if !f.on[ClassClock] {
		return 1000
	}
	f.count(ClassClock)
	return rate
}

func (f *faults) downtime() time.Duration {
	if f.s.healing {
		return time.Millisecond
	}
	return logDuration(f.rolls[ClassKill], 50*time.Millisecond, 3*time.Second)
}

// cutsOpen draws whether the power fails while a log is opened.
func (f *faults) cutsOpen() bool {
	return f.on[ClassPowerCut] && !f.s.healing && f.rolls[ClassPowerCut].IntN(6) == 0
}

// victim draws a node that is not gone. It is often the leader, whose faults have the greatest
// effect.
func (f *faults) victim(r *rand.Rand) *node {
	n := f.s.nodes[r.IntN(len(f.s.nodes))]
	for range f.s.nodes {
		if !n.gone {
			break
		}
		n = f.s.next(n)
	}
	if r.IntN(2) == 0 {
		for _, o := range f.s.nodes {
			if o.up && o.leads() {
				return o
			}
		}
	}
	return n
}

func (f *faults) strike(c Class, r *rand.Rand) {
	if c >= ClassLearner && c < ClassImport || c == ClassLeftover {
		f.s.admin.strike(c, r)
		return
	}
	n := f.victim(r)
	peer := f.s.nodes[(n.at+1+r.IntN(max(1, len(f.s.nodes)-1)))%len(f.s.nodes)]
	l := f.s.net.link(n.id, peer.id)
	length := logDuration(r, 50*time.Millisecond, 5*time.Second)
	until := f.s.now + int64(length)
	f.s.tracef("fault %v at node %d, peer %d, %v", c, n.id, peer.id, length)
	switch c {
	case ClassReplay:
		if !f.s.net.replay(n, r) {
			return
		}
	case ClassDelay:
		l.slow = until
	case ClassClog:
		l.clogged = until
	case ClassPartition:
		cut, oneWay := f.pattern(r), r.IntN(4) == 0
		f.partition(func(i, j int) bool { return cut(i, j) && (!oneWay || i < j) }, time.Second+exponential(r, 2*time.Second))
	case ClassReset:
		f.s.net.sever(n.id, peer.id, codec.LaneAppend)
	case ClassStall:
		n.disk.until = until
	case ClassHang:
		n.load.hangs = until
	case ClassSlow:
		n.load.slow, n.load.passTime = until, logDuration(r, f.s.shape.timeout/8, 2*f.s.shape.timeout)
	case ClassPause:
		if n.leads() && r.IntN(2) == 0 { // about as long as the others take to replace it
			until = f.s.now + int64(f.s.shape.timeout)*(7+r.Int64N(20))/10
		}
		n.paused = until
	default:
		if !f.strikeNode(c, r, n, until) {
			return
		}
	}
	f.count(c)
}

// killAfterChange may kill a leader shortly after it proposed a membership, when the group is most
// vulnerable.
func (f *faults) killAfterChange(n *node) {
	c := ClassKill
	if f.on[ClassPowerCut] && f.rolls[ClassPowerCut].IntN(2) == 0 {
		c = ClassPowerCut
	}
	r := f.rolls[c]
	if !f.on[c] || f.s.healing || r.IntN(5) > 0 {
		return
	}
	f.endSoon(c, n.host, r)
}

// moved may kill or close a node shortly after its log rewrote records or released files. The next
// writes decide whether the old or the new records count. A clean close is included only if an
// earlier life crashed under the same vote, since only then does the new record of that matter.
func (f *faults) moved(h *host) {
	if h.poisoned {
		return
	}
	st := h.log.Stats()
	moved, gone := int(st.MovedRecords)-h.moved.records, int(st.ReclaimedSegments)-h.moved.segments
	// After it has deleted a segment, a crowded log queues copies from the next one.
	if h.justReclaimed && gone == 0 && !f.s.healing {
		h.removeSwitchedOff()
	}
	h.moved, h.justReclaimed = moves{int(st.MovedRecords), int(st.ReclaimedSegments)}, gone > 0
	f.s.counts[CountMoved] += moved
	f.s.counts[CountReclaimed] += gone
	if moved == 0 && gone == 0 || f.s.healing {
		return
	}
	c, within := [...]Class{ClassKill, ClassPowerCut, ClassStop}[f.rolls[ClassStop].IntN(3)], 50
	crashed := func(n *node) bool { return n.losses == mayHaveLost && n.ghost.disk.vote == n.voteAtStart }
	if gone > 0 && slices.ContainsFunc(h.members, crashed) {
		c, within = ClassStop, 10
	}
	r := f.rolls[c]
	if !f.on[c] || r.IntN(within) > 0 {
		return
	}
	f.endSoon(c, h, r)
}

// cut may kill a node shortly after its log was truncated and before it has the new entries. It
// then has less than its peers remember.
func (f *faults) cut(n *node, had codec.LogID) {
	if r := f.rolls[ClassKill]; f.on[ClassKill] && !f.s.healing && n.ghost.mem.last().Compare(had) < 0 && r.IntN(4) > 0 {
		f.endSoon(ClassKill, n.host, r)
	}
}

// endSoon kills or closes a host a little later, if it still runs.
func (f *faults) endSoon(c Class, h *host, r *rand.Rand) {
	life := h.life
	f.s.after(exponential(r, 2*(f.s.shape.flush+f.s.shape.delay)), func() {
		if !h.up || h.life != life || f.s.healing {
			return
		}
		f.count(c)
		if c == ClassStop {
			h.stop()
		} else {
			h.crash(r, c == ClassKill)
		}
		h.startLater()
	})
}

// strikeNode causes one fault of a process or its disk, and reports whether to count it now.
func (f *faults) strikeNode(c Class, r *rand.Rand, n *node, until int64) bool {
	switch c {
	case ClassAllDown:
		for _, o := range f.s.nodes {
			if o.up {
				o.crash(r, false)
				o.startLater()
			}
		}
		return true
	case ClassSyncError:
		n.disk.eio = n.up
		return false // counted when it occurs
	case ClassShortWrite:
		n.disk.short = n.up
		return false
	case ClassNoSpace:
		n.disk.full = until
		return false
	case ClassRepair:
		f.rotForRepair(r, n)
		return false
	case ClassFill:
		f.fill(r, n, until)
		return false
	case ClassVolume:
		return f.startWithWrongVolume(r, n)
	case ClassReadError:
		n.disk.badRead = n.up
		return false
	case ClassRot, ClassLostWrite, ClassStrayWrite, ClassWipe, ClassSnapshotRot, ClassReversion, ClassSetBack:
		return f.strikeDisk(c, r, n)
	}
	if !n.up {
		return false
	}
	switch c {
	case ClassKill:
		n.crash(r, true)
	case ClassPowerCut:
		n.crash(r, false)
	case ClassStop:
		// Only retire runs what a node does for a state machine on disk when it is closed.
		if n.s.opts.OnDisk || (n.core.Successors() != nil && r.IntN(2) == 0) {
			n.retire()
			return true
		}
		n.stop()
	case ClassOutage:
		n.crash(r, true)
		f.s.after(5*time.Second+exponential(r, 10*time.Second), n.start)
		return true
	}
	n.startLater()
	return true
}

// partition cuts the links between nodes for a while. cut selects them by the nodes' positions.
func (f *faults) partition(cut func(i, j int) bool, hold time.Duration) {
	var links []*link
	for i, a := range f.s.nodes {
		for j, b := range f.s.nodes {
			if i != j && cut(i, j) {
				links = append(links, f.s.net.link(a.id, b.id))
			}
		}
	}
	for _, l := range links {
		l.cuts++
	}
	f.s.after(hold, func() {
		for _, l := range links {
			l.cuts = max(0, l.cuts-1)
		}
	})
}

// isolateNewLeader may isolate a new leader until the others have elected another one, while
// clients send it many proposals. The next leader truncates all of them, and the log still has the
// earlier entries.
func (f *faults) isolateNewLeader(n *node) {
	r := f.rolls[ClassPartition]
	if !f.on[ClassPartition] || f.s.healing || r.IntN(2) > 0 {
		return
	}
	life := n.life
	f.s.after(exponential(r, 5*f.s.shape.timeout), func() {
		if n.life != life || !n.leads() || f.s.healing {
			return
		}
		f.s.tracef("node %d is isolated as a new leader", n.id)
		f.count(ClassPartition)
		at := slices.Index(f.s.nodes, n)
		f.partition(func(i, j int) bool { return i == at || j == at }, 4*f.s.shape.timeout+exponential(r, 2*f.s.shape.timeout))
		f.s.workload.flood(n, r)
	})
}

// pattern draws which nodes, by position, can't reach each other.
func (f *faults) pattern(r *rand.Rand) func(i, j int) bool {
	order := r.Perm(len(f.s.nodes)) // position of each node in a random order
	half := len(order) / 2
	leader := 0
	for i, n := range f.s.nodes {
		if n.up && n.leads() {
			leader = i
		}
	}
	switch r.IntN(6) {
	case 0: // one isolated node
		return func(i, j int) bool { return (order[i] == 0) != (order[j] == 0) }
	case 1: // two random sides
		side := r.Uint64()
		return func(i, j int) bool { return side>>i&1 != side>>j&1 }
	case 2: // the leader in a minority
		small := func(i int) bool {
			return i == leader || order[i] < (len(order)-1)/2 && order[i] != order[leader] && order[i] < half-1
		}
		return func(i, j int) bool { return small(i) != small(j) }
	case 3: // a bridge: two sides connected by only one node
		return func(i, j int) bool {
			return order[i] != half && order[j] != half && (order[i] < half) != (order[j] < half)
		}
	case 4: // a chain
		return func(i, j int) bool { return order[i]-order[j] > 1 || order[j]-order[i] > 1 }
	default: // a star, whose centre may not be the leader
		return func(i, j int) bool { return order[i] != 0 && order[j] != 0 }
	}
}
