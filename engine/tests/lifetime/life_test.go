package lifetime

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

const (
	// mainGroup lasts for the whole life, and host 1 leads it.
	mainGroup engine.GroupID = 1
	// In these groups, the learner on host 2 never returns from Apply or from Restore.
	stuckInApply, stuckInRestore engine.GroupID = 2, 3

	// keptEntries is how far a follower may lag before it needs a snapshot.
	keptEntries = 10
	// segmentBytes is the size of the log's files.
	segmentBytes = 64 << 10
)

// life is three hosts, and what has happened to them.
//
// Owner: the test's goroutine.
type life struct {
	t      *testing.T
	random *rand.Rand
	site   *site.Site
	hosts  map[engine.NodeID]*engine.Host

	electionTimeout time.Duration
	// third is the host that is replaced next, and newest the highest ID so far.
	third, newest engine.NodeID
	// passing are the groups that come and go, oldest first.
	passing   []engine.GroupID
	lastGroup engine.GroupID
	// states has the state machines that were not seen to be collected yet.
	states []opened
	// writeBytesAfterLoss is the most that a write has allocated while a lost host was still a
	// member.
	writeBytesAfterLoss int
}

// opened is the state machine of a member.
type opened struct {
	host  engine.NodeID
	group engine.GroupID
	state weak.Pointer[state]
	done  <-chan struct{}
}

func newLife(t *testing.T, seed uint64, electionTimeout time.Duration) *life {
	l := &life{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), hosts: map[engine.NodeID]*engine.Host{},
		site:      site.New(t, site.Spec{RoundTrip: time.Millisecond, SyncTime: 200 * time.Microsecond}),
		lastGroup: stuckInRestore, electionTimeout: electionTimeout,
	}
	// Small limits let all that is bounded reach its bound within the first quarter.
	l.site.Adjust = func(cfg *engine.Config) {
		cfg.ElectionTimeoutMin = electionTimeout
		cfg.Snapshot.Entries, cfg.Keep.Entries = 200, keptEntries
		cfg.SnapshotBytesPerSecond, cfg.SnapshotChunkBytes = snapshotBytes/4, snapshotBytes/8
		cfg.SegmentBytes, cfg.SpareBytes, cfg.RecentBytesMax = segmentBytes, -1, 256<<10
		cfg.SessionsMax = 8
	}
	l.addHost()
	l.addHost()
	l.third = l.addHost()
	l.form(mainGroup, 1, 2, l.third)
	l.addGroup()

	gate := make(chan struct{})
	t.Cleanup(func() { close(gate) }) // before the site closes the hosts, which wait for it
	l.addStuckGroup(stuckInApply, &state{applyGate: gate})
	l.addStuckGroup(stuckInRestore, &state{restoreGate: gate})
	return l
}

// round has each event once, so that all quarters of a life are alike, and then an idle stretch.
func (l *life) round(idle time.Duration) {
	events := []func(){
		l.replaceGroup, l.replaceGroup, l.reopenMember, l.replaceHost, l.loseNewHost, l.lag, l.giveUp,
	}
	for _, i := range l.random.Perm(len(events)) {
		events[i]()
	}
	time.Sleep(idle)
}

// replaceGroup adds a group, and deletes the oldest.
func (l *life) replaceGroup() {
	l.addGroup()
	g := l.passing[0]
	l.passing = l.passing[1:]
	leader := l.leader(g)
	calls := l.impatientCalls(l.member(l.anyHost(), g), time.Second)
	time.Sleep(time.Second / 2)

	// One host leaves in the way of a group that moves, and the others in that of a deleted one.
	rest := slices.DeleteFunc(l.voters(), func(id engine.NodeID) bool { return id == leader.NodeID() })
	l.random.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	l.change(g, engine.Remove(rest[0]))
	l.must(func(ctx context.Context) error { return l.hosts[rest[0]].Remove(ctx, g) })
	l.must(leader.Dissolve)
	l.check(l.hosts[leader.NodeID()].Abandon(g))
	l.check(l.hosts[rest[1]].Abandon(g))
	calls.Wait()
}

// reopenMember closes a member, which may lead, and opens it with a new state machine.
func (l *life) reopenMember() {
	id, g := l.anyHost(), l.passing[0]
	l.check(l.member(id, g).Close())
	l.write(g, 2*keptEntries)
	l.must(site.Read(l.open(id, g, &state{})))
}

// replaceHost moves all groups from the third host, which may have failed, to a new one.
func (l *life) replaceHost() {
	old, failed := l.third, l.random.IntN(2) == 0
	if failed {
		l.dropHost(old)
	}
	l.third = l.addHost()
	for _, g := range append([]engine.GroupID{mainGroup}, l.passing...) {
		r := l.addLearner(l.third, g)
		l.impatientCalls(r, time.Second).Wait()
		l.must(site.Read(r))
		l.change(g, engine.ReplaceVoters(l.voters()...))
		l.change(g, engine.Remove(old))
	}
	if !failed {
		l.dropHost(old)
	}
}

// loseNewHost adds a host that fails before its first snapshot has arrived.
func (l *life) loseNewHost() {
	id := l.addHost()
	l.impatientCalls(l.addLearner(id, mainGroup), 2*time.Second).Wait()
	l.site.Machine(id).Link.Cut()
	l.dropHost(id)

	// Anything that the leader keeps for the callers of that host goes with its membership, so a
	// later measurement would miss it.
	bytes, _ := l.writeCost()
	l.writeBytesAfterLoss = max(l.writeBytesAfterLoss, bytes)
	l.change(mainGroup, engine.Remove(id))
}

// lag cuts off a follower until it needs a snapshot. Its callers go on meanwhile.
func (l *life) lag() {
	id := l.voters()[1+l.random.IntN(2)]
	link, r := l.site.Machine(id).Link, l.member(id, mainGroup)
	link.Cut()
	calls := l.impatientCalls(r, 5*time.Second)
	l.outrun(mainGroup)
	time.Sleep(time.Second)
	link.Heal()
	calls.Wait()
	l.must(site.Read(r))
}

// giveUp has callers give up at healthy members, and at those that never catch up.
func (l *life) giveUp() {
	for _, id := range l.voters() {
		l.impatientCalls(l.member(id, mainGroup), time.Second).Wait()
	}
	for _, g := range []engine.GroupID{stuckInApply, stuckInRestore} {
		read := site.Read(l.member(2, g)).Timeout(5 * time.Millisecond)
		for range 300 {
			if read(l.t.Context()) == nil {
				l.t.Fatalf("group %d: a read succeeded at the learner that should be stuck", g)
			}
		}
	}
}

// impatientCalls starts reads, writes and sessions at a member. Their deadlines are spread around
// the time that a call needs, so callers give up at each of its stages.
func (l *life) impatientCalls(r *engine.Raft, d time.Duration) *site.Load {
	proposal := engine.Proposal{Data: make([]byte, 1+l.random.IntN(200)), Forward: true}
	async := func(ctx context.Context) error {
		answer := make(chan error, 1)
		if err := r.SubmitAsync(ctx, proposal, func(_ engine.Result, err error) { answer <- err }); err != nil {
			return err
		}
		return <-answer
	}
	session := func(ctx context.Context) error {
		s, err := r.OpenSession(ctx, engine.Forwarding())
		if err != nil {
			return err
		}
		if _, err := s.Do(ctx, proposal.Data); err != nil {
			return err
		}
		return s.Close(ctx)
	}
	kinds := []site.Call{site.Read(r), site.Read(r), site.Submit(r, proposal), async, session}

	// A single client makes the calls, so it needs no lock for its random numbers.
	random := rand.New(rand.NewPCG(l.random.Uint64(), 0))
	return site.Repeat(1, 25*time.Millisecond, d, func(ctx context.Context) error {
		waitTimeout := 100 * time.Microsecond << random.IntN(8)
		return kinds[random.IntN(len(kinds))].Timeout(waitTimeout)(ctx)
	})
}

func (l *life) addHost() engine.NodeID {
	l.newest++
	l.hosts[l.newest] = l.site.Machine(l.newest).OpenHost(engine.HostConfig{Workers: 2})
	return l.newest
}

func (l *life) dropHost(id engine.NodeID) {
	m := l.site.Machine(id)
	l.check(m.Close())
	l.check(os.RemoveAll(m.Dir))
	delete(l.hosts, id)
}

func (l *life) addGroup() {
	l.lastGroup++
	ids := l.voters()
	l.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	l.form(l.lastGroup, ids...)
	l.passing = append(l.passing, l.lastGroup)
}

// addStuckGroup adds a group whose learner returns with a state machine that blocks.
func (l *life) addStuckGroup(g engine.GroupID, blocking *state) {
	l.form(g, 1)
	r := l.open(2, g, &state{})
	l.change(g, engine.AddLearner(l.site.Machine(2).Member()))
	l.must(site.Read(r))
	l.check(r.Close())
	if blocking.restoreGate != nil {
		l.outrun(g)
	}
	l.open(2, g, blocking)
	l.write(g, 1)
}

// addLearner adds a member that needs a snapshot.
func (l *life) addLearner(id engine.NodeID, g engine.GroupID) *engine.Raft {
	l.outrun(g)
	r := l.open(id, g, &state{})
	l.change(g, engine.AddLearner(l.site.Machine(id).Member()))
	return r
}

// form starts a group that the first of the hosts leads.
func (l *life) form(g engine.GroupID, ids ...engine.NodeID) {
	var nodes []engine.Node
	for _, id := range ids {
		l.open(id, g, &state{})
		nodes = append(nodes, l.site.Machine(id).Member())
	}
	first := l.member(ids[0], g)
	l.must(func(ctx context.Context) error { return first.Initialize(ctx, engine.NewMembership(nodes...)) })
	for _, id := range ids {
		l.must(site.Read(l.member(id, g)))
	}
	if leader := l.leader(g); leader != first {
		l.must(func(ctx context.Context) error { return leader.TransferLeadership(ctx, ids[0]) })
	}
}

func (l *life) open(id engine.NodeID, g engine.GroupID, sm *state) *engine.Raft {
	r, err := l.hosts[id].Open(g, engine.GroupConfig{}, sm)
	l.check(err)
	l.states = append(l.states, opened{id, g, weak.Make(sm), r.Done()})
	return r
}

// outrun makes the leader purge entries that an absent member lacks.
func (l *life) outrun(g engine.GroupID) {
	l.write(g, 2*keptEntries)
	l.snapshot(l.leader(g))
}

func (l *life) snapshot(r *engine.Raft) {
	l.must(func(ctx context.Context) error {
		_, err := r.Trigger().Snapshot(ctx)
		return err
	})
}

func (l *life) write(g engine.GroupID, n int) {
	write := site.Submit(l.leader(g), engine.Proposal{Data: make([]byte, 100)})
	for range n {
		l.must(write)
	}
}

func (l *life) change(g engine.GroupID, change engine.Change) {
	l.t.Helper()
	l.must(func(ctx context.Context) error {
		_, err := l.leader(g).ChangeMembership(ctx, change)
		return err
	})
}

func (l *life) voters() []engine.NodeID { return []engine.NodeID{1, 2, l.third} }

func (l *life) anyHost() engine.NodeID { return l.voters()[l.random.IntN(3)] }

func (l *life) member(id engine.NodeID, g engine.GroupID) *engine.Raft {
	l.t.Helper()
	r, open := l.hosts[id].Group(g)
	if !open {
		l.t.Fatalf("group %d has stopped on host %d", g, id)
	}
	return r
}

// leader waits for a member that leads and can commit.
func (l *life) leader(g engine.GroupID) *engine.Raft {
	l.t.Helper()
	for end := time.Now().Add(10 * l.electionTimeout); time.Now().Before(end); time.Sleep(time.Second) {
		for _, h := range l.hosts {
			if r, open := h.Group(g); open {
				if _, err := r.Barrier(l.t.Context()); err == nil {
					return r
				}
			}
		}
	}
	l.t.Fatalf("group %d has no leader", g)
	return nil
}

// must makes a call that has time for several elections.
func (l *life) must(call site.Call) {
	l.t.Helper()
	l.check(call.Timeout(10 * l.electionTimeout)(l.t.Context()))
}

func (l *life) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}
