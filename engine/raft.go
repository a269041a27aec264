package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/clock"
	"github.com/millrace/millrace/engine/internal/fault"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/join/search"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/watch"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/pipeline"
)

// theGroup is the only group of a node that [Open] starts.
const theGroup codec.GroupID = 1

// Raft is a running node, returned by [Open]. Its methods may be called from any goroutine.
type Raft struct {
	cfg       Config
	group     codec.GroupID
	log       pipeline.Log
	storage   storage // that of the host on a [Host]
	transport pipeline.Transport
	registry  *identity.Registry
	joiner    *search.Joiner // nil without [Config].Join, and for a node that belonged to a cluster when it was opened
	finder    *search.Finder // nil without [Config].Join, and on a [Host], which has one
	hosted    *hosted        // nil unless it is on a [Host]
	parts     host.Parts     // of that host's limits
	intake    *pipeline.Intake
	box       *node.Mailbox
	loop      *loop

	policyGiven bool   // Config.Snapshot was set by the program
	tracer      tracer // of [Config].Observers; nil if they trace nothing

	standing  atomic.Pointer[standing] // never nil once the node is open
	events    eventHub
	watch     *watch.Hub[Metrics]
	callbacks sync.WaitGroup // registrations by OnLeader and OnLeaderChange
	// registering is held while a callback is added and while stopped is closed, so that none is
	// added once the node waits for their end.
	registering sync.Mutex
	refused     refusedCounts
	reads       readGate
	lease       leaseView
	fresh       atomic.Pointer[freshness] // of the newest confirmed read; nil for none

	// stopped is closed when the node has left the protocol, so that waiting calls return. done is
	// closed when all of its goroutines have ended, including callbacks, which may be among those
	// calls.
	stopped, done chan struct{}
	failure       atomic.Pointer[error]    // why the node stops by itself; set before any caller gets an error because of it
	logErr        error                    // from closing the log; set before stopped is closed
	rejoined      atomic.Pointer[Rejoined] // to be reported once the node is a member; nil for most
	last          atomic.Pointer[Metrics]  // at the end; set before the mailbox closes
	closing       sync.Once
	closeWait     atomic.Pointer[closeWait] // what Close waits for; nil until it begins
}

// Open starts a node: it opens the log, loads the state into the state machine, and starts
// listening. A node with an empty log waits to be initialized, or to be added by a leader. For a
// witness, which has no state machine, sm must be nil.
//
// If a disk is too full for the start, Open frees space in the order of [Trigger.FreeSpace], and
// tries again.
//
// Errors:
//
//   - a [ConfigError], also for a state machine whose Applied or Sync shows that it is meant to be [OnDisk],
//     but that is not. Other methods that miss an interface cause a warning, in the default logger
//     of package slog if there is no [Config].Logger;
//   - a [WitnessError], or one that wraps [ErrWitnessLog], if the log belongs to another kind of node;
//   - an [IncarnationError] if the log is empty, but its directory has snapshots that were taken
//     with another log, as when the log's volume is not mounted;
//   - the same if another log has used [Config].SnapshotDir since, unless the node repairs itself;
//   - one that wraps [wal.ErrNoLog] if that log had another node ID, or if the directory "wal" has
//     none of its files;
//   - one that wraps [codec.ErrCorrupt] for a damaged log, unless the node repairs itself; see
//     [Config].Join;
//   - an error from the log or the transport, which names the directory or the address.
func Open(cfg Config, sm StateMachine) (*Raft, error) {
	r, err := openRepairing(repairer{cfg: cfg, sm: sm}, func(done *repaired) (*Raft, error) {
		return open(cfg, sm, nil, done.eventFor(theGroup))
	})
	return r, brief.Error(err) // errors of the operating system repeat a path of any length
}

// open starts a node, or a member of a group on a host. again is reported once it is a member,
// unless it is nil.
func open(cfg Config, sm StateMachine, on *hosted, again *Rejoined) (*Raft, error) {
	policyGiven := cfg.Snapshot.asks()
	err := cfg.setNodeID()
	if err == nil {
		cfg, err = cfg.withDefaults()
	}
	if err == nil {
		err = cfg.checkMachine(sm)
	}
	if err == nil {
		err = cfg.checkNearMisses(sm, on == nil || on.host.firstOfType(sm))
	}
	if err != nil {
		return nil, err
	}
	r := &Raft{cfg: cfg, group: theGroup, hosted: on, policyGiven: policyGiven, watch: watch.NewHub[Metrics](), stopped: make(chan struct{}), done: make(chan struct{})}
	r.rejoined.Store(again)
	if on == nil {
		err = r.openOwn(sm)
	} else {
		if !on.idle {
			on.host.listed.Opening(on.group, keepsOwnState(sm))
		}
		r.group, r.log, r.transport, r.registry = on.group, host.NewLog(on.host.log), on.host.network.Group(on.group), on.host.registry
		r.events.group, r.events.host = on.group, &on.host.events
		r.parts, r.storage = on.host.limits.Group(), on.host.storage
	}
	if err != nil {
		return nil, err
	}
	r.tracer = r.cfg.askObservers()
	if on != nil {
		r.cfg.ApplyTime = both(on.countApply, r.cfg.ApplyTime)
	}
	if err := r.start(sm); err != nil {
		return nil, errors.Join(err, r.transport.Close(), r.log.Close())
	}
	return r, nil
}

// checkMachine returns an error if the state machine does not suit the configuration.
func (c *Config) checkMachine(sm StateMachine) error {
	switch {
	case sm == nil && !c.Witness:
		return fault.Config("StateMachine", "nil", "a state machine, or Witness set")
	case sm != nil && c.Witness:
		return fault.Config("StateMachine", fmt.Sprintf("%T", sm), "nil for a witness, which has no state")
	}
	if _, ok := sm.(Digester); c.Compare == CompareDigests && !ok && !c.Witness {
		return fault.Config("Compare", c.Compare, fmt.Sprintf("a state machine that is a Digester, which %T is not, or CompareResults", sm))
	}
	if _, ok := sm.(Ticker); ok && c.EntryTime == 0 {
		return fault.Config("EntryTime", c.EntryTime, fmt.Sprintf("a duration such as 1s, since %T is a Ticker, or -1 until all nodes run this version", sm))
	}
	return nil
}

// openOwn opens the log and the transport of a node that shares neither.
func (r *Raft) openOwn(sm StateMachine) (err error) {
	cfg := &r.cfg
	if r.log, r.transport, err = cfg.openParts(false); err != nil {
		return err
	}
	if others := otherGroups(r.log); len(others) > 0 {
		return errors.Join(fault.Config("Dir", cfg.Dir, fmt.Sprintf("a directory with one group, or OpenHost: this one has groups %v too", others)),
			r.transport.Close(), r.log.Close())
	}
	r.storage, err = cfg.readStorage()
	if err != nil {
		return errors.Join(err, r.transport.Close(), r.log.Close())
	}
	cfg.keepGroupList(r.log, sm)
	r.registry = newRegistry(cfg.NodeID, r.log, r.transport)
	return nil
}

// openParts opens the log, and makes a transport that has not been started. manyGroups says that
// they are for a [Host].
func (c *Config) openParts(manyGroups bool) (log pipeline.Log, transport pipeline.Transport, err error) {
	if err := c.checkTransport(); err != nil {
		if c.Log != nil {
			err = errors.Join(err, c.Log.Close())
		}
		return nil, nil, err
	}
	c.warnOfKey()
	c.warnOfPart(logPart, c.Log)
	c.warnOfPart(transportPart, c.Transport)
	if log = c.Log; log == nil {
		if log, err = openLog(c, manyGroups); err != nil {
			return nil, nil, logNotOpened{err}
		}
	}
	if transport = c.Transport; transport == nil {
		if transport, err = newTransport(c, log.Incarnation()); err != nil {
			return nil, nil, errors.Join(err, log.Close())
		}
	}
	return log, transport, nil
}

// start connects the parts and starts the loop.
func (r *Raft) start(sm StateMachine) error {
	l, run := r.newLoop()
	var err error
	r.intake, err = pipeline.NewIntake(pipeline.IntakeConfig{
		BytesMax: r.cfg.IntakeBytesMax, FrameBytesMax: r.cfg.FrameBytesMax, ProposalBytesMax: r.cfg.ProposalBytesMax, Wake: r.box.Call,
		Sampling: pipeline.Sampling{Observe: r.cfg.Stages, Interval: r.cfg.StageInterval}, Part: r.parts.Intake,
		Callbacks: func(fn func()) { r.loop.applier.Await(func(error) { fn() }) },
	})
	if err != nil {
		return err
	}
	groupLog, state, err := r.log.Group(r.group, func(seq uint64, err error) {
		if err != nil {
			r.hosted.logFailed(err)
			r.box.Post(func(m *node.Mail) { m.Failure = err })
			return
		}
		r.box.NoteFlushed(seq)
	})
	if err != nil {
		return err
	}
	if r.hosted == nil || r.hosted.host.firstGroupLog(groupLog) {
		r.cfg.warnOfPart(groupLogPart, groupLog)
	}
	if replica.StartsAnew(&state) {
		if err := r.deleteFormer(); err != nil {
			return fmt.Errorf("node %d: delete the snapshots of its former member of group %d: %w", r.cfg.NodeID, r.group, err)
		}
	}
	l.intake, l.groupLog = r.intake, groupLog
	if l.snapshots, err = snapshots.Open(r.snapshots(), sm, l.outside(&l.jobs)); err != nil {
		return fmt.Errorf("node %d: %w", r.cfg.NodeID, err)
	}
	r.loop = l
	r.connectLog()
	if err := r.begin(l, sm, state); err != nil {
		if l.book != nil {
			l.book.Close()
		}
		l.snapshots.Stop(ErrStopped)
		l.jobs.Wait()
		return errors.Join(err, l.snapshots.Close())
	}
	if r.hosted == nil && l.snapshots.Store() != nil {
		r.cfg.claimSnapshots(r.log.Incarnation())
	}
	l.logOpen()
	run()
	r.joiner.Start()
	r.finder.Start()
	return nil
}

// newLoop returns a loop without the parts that are still to be opened, its mailbox, and the
// function that starts it.
func (r *Raft) newLoop() (l *loop, start func()) {
	l = &loop{raft: r, cfg: &r.cfg, logs: r.cfg.loggers(), transport: r.transport, mail: &node.Mail{}}
	var call func()
	if r.hosted != nil {
		l.time = r.hosted.host.time
		turn := r.hosted.host.workers.Join(l)
		// A member writes to the log only in its rounds, and a repair must know every group there.
		call, start = turn.Call, func() { r.hosted.host.listed.WhenListed(r.group, turn.Start) }
	} else {
		l.time = clock.New(r.cfg.Clock)
		own := node.NewRunner(l, func() time.Duration { return time.Duration(l.clock()) })
		// Goroutine: the group's loop; ended and awaited by Close.
		call, start = own.Call, func() { go own.Run() }
	}
	r.box = node.NewMailbox(call, r.cfg.ReceiveBytesMax, r.parts.Receive)
	l.box = r.box
	return l, start
}

// deleteFormer deletes what the group left beside the log when it was removed from this node, in
// case a crash interrupted that.
func (r *Raft) deleteFormer() error {
	r.registry.Forget(r.group)
	files := r.cfg.snapshots(r.group)
	return files.Remove()
}

// begin prepares the node from the contents of the log and the snapshots.
func (r *Raft) begin(l *loop, sm StateMachine, state codec.LogState) error {
	from, err := l.snapshots.Pick(sm, state.Base, state.CleanClose)
	if err = cmp.Or(err, r.cfg.checkUnusedSnapshots(r.group, sm)); err != nil {
		return fmt.Errorf("node %d: %w", r.cfg.NodeID, err)
	}
	state.Snapshot, state.Past = from.Base, from.Past
	l.book = r.registry.Book(r.group, func(id codec.NodeID) {
		r.box.Post(func(m *node.Mail) { m.Trusted = append(m.Trusted, id) })
	})
	cfg := r.cfg.replica(r.group, sm)
	cfg.GroupInErrors = r.groupInErrors()
	cfg.Shared = r.parts.Shared
	cfg.Advice = func() string { return r.joiner.Advice() }
	l.member, err = replica.New(cfg, state, l.clock(), replica.Parts{
		Log: watchLog(l.groupLog, l), Transport: watchedTransport{r.transport, l}, Intake: r.intake, Peers: l.book, Snapshots: l.snapshots,
		Post: r.box.PostMember, Publish: l.publish, Observer: l, WallClock: l.time.Wall,
	})
	if err != nil {
		return fmt.Errorf("node %d: %w", r.cfg.NodeID, err)
	}
	idle := r.hosted != nil && r.hosted.idle // it needs no state
	if err := l.member.CheckWitness(); err != nil {
		return err
	}
	if err := cmp.Or(l.checkSnapshotNeeded(state.Base.ID), l.checkSnapshotsBelong(&state)); err != nil && !idle {
		return err
	}
	for f := range state.All() {
		if f.HeaderOnly && !r.cfg.Witness {
			return fmt.Errorf("node %d is opened as an ordinary member, but its log has entry %v without its content: %w",
				r.cfg.NodeID, f.LastID(), ErrWitnessLog)
		}
	}
	if r.joiner, err = r.newJoiner(l); err != nil {
		return fmt.Errorf("node %d: %w", r.cfg.NodeID, err)
	}
	if r.hosted == nil {
		r.finder = r.cfg.newFinder(r.transport, r.lacksLeader)
	}
	if err := r.transport.Start(r.link(l.book)); err != nil {
		return err
	}
	l.applier, err = l.snapshots.Start(sm, l.member, &from, &state, idle, pipeline.ApplierEvents{
		Room: func() { r.box.Post(func(*node.Mail) {}) },
		Failed: func(err error) {
			if !l.snapshots.Interrupted() {
				r.failure.CompareAndSwap(nil, &err) // here, since the applier answers callers before the loop reads its mail
			}
			r.box.Post(func(m *node.Mail) { m.Failure = err })
		},
		Took: r.cfg.ApplyTime,
	})
	if err != nil {
		return fmt.Errorf("node %d: %w", r.cfg.NodeID, err)
	}
	if idle {
		l.applier.Cut()
	}
	return nil
}

// NodeID returns the node's ID.
func (r *Raft) NodeID() NodeID { return r.cfg.NodeID }

// ClusterID returns the name of the cluster to which the node belongs.
func (r *Raft) ClusterID() string { return r.cfg.ClusterID }

// Addr returns the address at which peers reach this node, with the actual port if Listen has port 0.
func (r *Raft) Addr() string { return r.transport.Addr() }

// Done returns a channel that is closed when the node has stopped, because of [Raft.Close] or a
// failure.
func (r *Raft) Done() <-chan struct{} { return r.done }

// Err returns why the node stopped itself: an error from its log or state machine, a peer's message
// that contradicts committed entries, or a membership in which it is another kind of node than it
// was opened as ([WitnessError], [ErrWitnessLog]). It is nil while the node is running, and after a
// normal Close. When a call returns an error because the node stops, Err already returns the
// reason, although parts of the node may still run until [Raft.Done] is closed.
func (r *Raft) Err() error {
	if err := r.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// stoppedErr returns the error for calls on a node that has stopped.
func (r *Raft) stoppedErr() error {
	if err := r.Err(); err != nil {
		return fmt.Errorf("%s %w: %w", r.name(), ErrStopped, err)
	}
	return fmt.Errorf("%s %w", r.name(), ErrStopped)
}

// groupInErrors returns the group that errors name: 0 unless this is a member on a [Host].
func (r *Raft) groupInErrors() GroupID {
	if r.hosted == nil {
		return 0
	}
	return r.group
}

// name returns the name of this member for errors.
func (r *Raft) name() string { return replica.Name(r.cfg.NodeID, r.groupInErrors()) }

// Close stops the node. It accepts no more proposals, and waits up to [Config].CloseTimeout for
// accepted ones to be applied and answered, here or by the leader to which they were forwarded. The
// rest fail with an [UnknownError]. Then it seals the log, and returns once all of the node's
// goroutines have ended. Committed entries that a slow state machine has not applied by then are
// applied at the next start.
//
// A leader first transfers its leadership, so that the others need not wait for an election
// timeout, if the responsive voters can elect one of them and [Config].NoTransferOnClose is not
// set. Its pending entries complete when the next leader commits them, and proposals that are still
// queued get a [NotLeaderError] that names that leader. A voter whose state machine is behind does
// not take over while another one is ready. If the target dies, Close waits as
// [Raft.TransferLeadership] does. A leader that did not transfer its leadership resumes it if it is
// reopened before another one is elected, unless [Config].NoLeaderRestore is set.
//
// Close returns the error that stopped the node before, or one that kept the log from being sealed.
// A second call waits for the first and returns the same error. Don't call Close from the state
// machine or from a [Raft.ProposeAsync] callback, since it waits for them. If it takes longer than
// a second, it logs what it is waiting for, at growing intervals.
func (r *Raft) Close() error {
	r.closing.Do(func() {
		r.intake.Close(fmt.Errorf("%s is closing: %w", r.name(), ErrStopped))
		r.box.Ask(replica.Close{Timeout: r.cfg.CloseTimeout, Choose: r.hosted.nextLeader()})
		r.awaitEnd()
	})
	<-r.done
	return cmp.Or(r.Err(), r.logErr)
}

// closeLogAfter is how long Close may take before the log says what it waits for.
const closeLogAfter = time.Second

// closeWait is what Close waits for.
type closeWait struct {
	what    string
	peer    codec.NodeID // 0 for none
	bounded bool         // limited by [Config].CloseTimeout
}

// awaitEnd returns once nothing of the node runs any more, and logs what it waits for if that takes
// long. After [Config].CloseTimeout, it tells the state machine to leave the rest of its work.
func (r *Raft) awaitEnd() {
	log, began := r.loop.logs.api, time.Now()
	overdue := time.NewTimer(r.cfg.CloseTimeout)
	defer overdue.Stop()
	for wait := closeLogAfter; ; wait *= 2 {
		timer := time.NewTimer(wait)
		if r.endsBefore(timer.C, overdue.C) {
			timer.Stop()
			return
		}
		h := r.closeWait.Load()
		if h == nil {
			h = &closeWait{what: "the node's loop, which is blocked by a function of the program"}
		}
		level := slog.LevelWarn
		if h.bounded {
			level = slog.LevelInfo
		}
		args := []any{"awaits", h.what, "waited", time.Since(began)}
		if h.peer != 0 {
			args = append(args, "peer", h.peer)
		}
		log.Log(context.Background(), level, "node is still closing", args...)
	}
}

// endsBefore reports whether the node ended before the next log record is due.
func (r *Raft) endsBefore(notice, overdue <-chan time.Time) bool {
	for {
		select {
		case <-r.done:
			return true
		case <-notice:
			return false
		case <-overdue:
			r.loop.applier.Cut()
		}
	}
}

// setCloseWait records what Close waits for from now on.
func (r *Raft) setCloseWait(what string) { r.closeWait.Store(&closeWait{what: what}) }

// shutdown ends the loop. It answers all callers, and ends all parts in the order in which they
// pass data on, so that none reports to a part that is gone. Functions of the program that it waits
// for may ask for metrics, and get the last ones.
func (l *loop) shutdown() {
	r, failure := l.raft, l.member.Failure()
	r.lease.until.Store(0)
	stopped := l.member.StopCause()
	r.intake.Close(stopped)
	l.work.Reset()
	l.member.End(&l.work)
	l.carryOut()
	r.reads.end(stopped)
	r.joiner.Stop()
	r.finder.Stop()
	r.setCloseWait("the disk, to write a received part of a snapshot")
	l.snapshots.Stop(stopped)
	last := l.collect()
	r.last.Store(&last)
	for _, call := range l.box.Close().AfterRound { // such as for metrics
		call()
	}
	r.setCloseWait("the transport to close its connections")
	transportErr := l.transport.Close()
	l.book.Close()
	r.setCloseWait("the state machine or a ProposeAsync callback to return")
	saveSessions := l.snapshots.CaptureLast()
	if err := l.applier.Close(); failure == nil && !l.snapshots.Interrupted() {
		failure = err // from an entry that was applied meanwhile
	}
	r.setCloseWait("a snapshot to be written or read")
	l.jobs.Wait()
	saveSessions()
	snapshotsErr := l.snapshots.Close()
	r.setCloseWait("the disk, to make the end of the log durable")
	l.member.SaveCommit()
	logErr := r.log.Close()
	end := l.collect()
	r.last.Store(&end)
	if failure != nil {
		r.failure.Store(&failure)
	} else {
		r.logErr = errors.Join(logErr, transportErr, snapshotsErr)
	}
	r.events.End(stopped)
	r.registering.Lock()
	close(r.stopped)
	r.registering.Unlock()
	r.setCloseWait("OnLeader or OnLeaderChange callbacks to return")
	r.callbacks.Wait()
	l.logClosed()
	r.hosted.end(r)
}
