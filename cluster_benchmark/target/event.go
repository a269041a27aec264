package target

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
)

// Eventful is a [Target] that supports events under load.
type Eventful interface {
	Target
	// Play performs the scenario's event within a measured time of this duration, which has just
	// begun, and returns what was done. If ctx ends, that time is over: Play restores everything
	// and returns. The error names what did not happen; it wraps [ErrOver] if only the time was too
	// short.
	Play(ctx context.Context, duration time.Duration) ([]result.Event, error)
}

// Cast is the cluster that an event is performed on, in this process or in others. Voters are
// numbered from 1.
type Cast interface {
	// Leading returns the leader. The error says that there is none, or that no node could be
	// asked.
	Leading(ctx context.Context) (codec.NodeID, error)
	// Act makes a node perform a step, see [Actor.Act].
	Act(ctx context.Context, id codec.NodeID, act Act) (Standing, error)
	// Join starts a new node and makes it a learner. After an error it does not run.
	Join(ctx context.Context, leader, id codec.NodeID) error
	// Kill ends a node without time to answer or to transfer its leadership, and returns the time
	// of its end.
	Kill(id codec.NodeID) (time.Time, error)
	// Restart starts a killed node again, at its old address, with only its log.
	Restart(id codec.NodeID) error
}

// step is a part of an event, which begins at a part of the measured time. It fills in what it did.
// After an error it has happened if it has set the node.
type step struct {
	from float64
	kind string
	do   func(*play, *result.Event) error
}

// slowTo is the part of the measured time at which a slow follower is restored.
const slowTo = 0.75

var steps = map[string][]step{
	setting.EventLeaderKill:   {{0.25, setting.EventLeaderKill, (*play).killLeader}},
	setting.EventSlowFollower: {{0.25, setting.EventSlowFollower, (*play).slowFollower}},
	setting.EventSnapshot: {
		{0.15, setting.EventSnapshot, (*play).snapshot}, {0.35, setting.EventSnapshot, (*play).snapshot}, {0.5, result.Learner, (*play).learner},
	},
}

// play is an event during its measured time.
type play struct {
	Cast
	nodes    int             // voters
	ctx      context.Context // ends with the measured time
	after    context.Context // ends later, so that what has begun is completed and restored
	begun    time.Time
	duration time.Duration
}

// afterTimeout bounds what is done after the measured time.
const afterTimeout = 20 * time.Second

// Play performs a scenario's event on a cluster, as [Eventful] says.
func Play(ctx context.Context, duration time.Duration, s setting.Scenario, cast Cast) ([]result.Event, error) {
	after, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	// Goroutine: cancels after, afterTimeout later than ctx; both callbacks return at once.
	defer context.AfterFunc(ctx, func() { time.AfterFunc(afterTimeout, cancel) })()
	p := &play{Cast: cast, nodes: s.Nodes, ctx: ctx, after: after, begun: time.Now(), duration: duration}
	var events []result.Event
	for _, next := range steps[s.Event] {
		if !p.until(time.Duration(next.from * float64(duration))) {
			return events, ErrOver
		}
		e := result.Event{Kind: next.kind, At: time.Since(p.begun).Seconds()}
		err := next.do(p, &e)
		if err == nil || e.Node != 0 {
			events = append(events, e)
		}
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", ErrOver, err)
		}
		if err != nil {
			return events, err
		}
	}
	return events, nil
}

// until waits for a time since the begin of the measured one. It returns false if that is over
// first.
func (p *play) until(at time.Duration) bool {
	timer := time.NewTimer(at - time.Since(p.begun))
	defer timer.Stop()
	select {
	case <-timer.C:
		return p.ctx.Err() == nil
	case <-p.ctx.Done():
		return false
	}
}

// catchUp waits until a node has applied all that another one has in its log now. It returns the
// milliseconds that took, 0 if the measured time is over first.
func (p *play) catchUp(id, with codec.NodeID) float64 {
	begun := time.Now()
	now, err := p.Act(p.ctx, with, Act{Do: ActLook})
	if err == nil {
		_, err = p.Act(p.ctx, id, Act{Do: ActReach, Index: now.Last})
	}
	if err != nil {
		return 0
	}
	return milliseconds(time.Since(begun))
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// succeeded returns when another leader than the given one has applied a new write, the zero time
// if the measured time is over first.
func (p *play) succeeded(old codec.NodeID) time.Time {
	if Await(p.ctx, func() error {
		leader, err := p.Leading(p.ctx)
		if err != nil || leader == old {
			return ErrNoLeader
		}
		now, err := p.Act(p.ctx, leader, Act{Do: ActLook})
		if err == nil {
			_, err = p.Act(p.ctx, leader, Act{Do: ActReach, Index: now.Last + 1})
		}
		return err
	}) != nil {
		return time.Time{}
	}
	return time.Now()
}

// killLeader kills the leader, waits until writes go on, and restarts the node.
func (p *play) killLeader(e *result.Event) error {
	leader, err := p.Leading(p.ctx)
	if err != nil {
		return err
	}
	next := make(chan time.Time, 1)
	// Goroutine: waits for the next leader; ends when there is one, or after the measured time.
	go func() { next <- p.succeeded(leader) }()
	killed, err := p.Kill(leader)
	e.At, e.Node = killed.Sub(p.begun).Seconds(), uint64(leader)
	if err != nil {
		return fmt.Errorf("kill node %d: %w", leader, err)
	}
	at := <-next
	if err := p.Restart(leader); err != nil {
		return fmt.Errorf("start node %d again: %w", leader, err)
	}
	if at.IsZero() {
		return fmt.Errorf("no put was acknowledged after node %d was killed", leader)
	}
	e.Recovery, e.Took = milliseconds(at.Sub(killed)), milliseconds(at.Sub(killed))
	if now, err := p.Leading(p.ctx); err == nil {
		e.Rejoined = p.catchUp(leader, now)
	}
	return nil
}

const lookPause = 20 * time.Millisecond

// slowFollower makes the disk of a follower slow, and watches how far it lags.
func (p *play) slowFollower(e *result.Event) error {
	leader, err := p.Leading(p.ctx)
	if err != nil {
		return err
	}
	slow := codec.NodeID(1)
	if slow == leader {
		slow++
	}
	if _, err := p.Act(p.after, slow, Act{Do: ActSlow}); err != nil {
		return err
	}
	e.Node = uint64(slow)
	var failure error
	for end := time.Duration(slowTo * float64(p.duration)); failure == nil && time.Since(p.begun) < end; {
		if !p.until(time.Since(p.begun) + lookPause) {
			failure = p.ctx.Err()
			break
		}
		var now Standing
		now, failure = p.Act(p.ctx, leader, Act{Do: ActLook})
		if match, ok := now.Match[slow]; ok && now.Last > match {
			e.Behind = max(e.Behind, uint64(now.Last-match))
		}
	}
	restored, err := p.Act(p.after, slow, Act{Do: ActMend})
	e.Held, e.Took = restored.Held, milliseconds(time.Since(p.begun))-1000*e.At
	if err = errors.Join(err, failure); err != nil {
		return fmt.Errorf("node %d was not slow for as long as it should have been: %w", slow, err)
	}
	if e.Held == 0 {
		return fmt.Errorf("no sync of node %d was answered late", slow)
	}
	if now, err := p.Leading(p.ctx); err == nil && now != leader {
		return fmt.Errorf("node %d did not lead all the time", leader)
	}
	e.Recovery = p.catchUp(slow, leader)
	return nil
}

// snapshot makes all nodes take a snapshot at the same time, as a policy would.
func (p *play) snapshot(e *result.Event) error {
	begun := time.Now()
	all, errs := make([]Standing, p.nodes), make([]error, p.nodes)
	var taking sync.WaitGroup
	for i := range all {
		// Goroutine: takes a snapshot on one node; awaited below.
		taking.Go(func() { all[i], errs[i] = p.Act(p.after, codec.NodeID(i+1), Act{Do: ActSnapshot}) })
	}
	taking.Wait()
	e.Took = milliseconds(time.Since(begun))
	for _, s := range all {
		e.Bytes += s.Bytes
	}
	return errors.Join(errs...)
}

// learner adds a new node. Logs are purged up to their snapshots first, so that it is sent one.
func (p *play) learner(e *result.Event) error {
	id := codec.NodeID(p.nodes + 1)
	leader, err := p.Leading(p.ctx)
	for voter := codec.NodeID(1); voter < id && err == nil; voter++ {
		_, err = p.Act(p.ctx, voter, Act{Do: ActPurge})
	}
	if err != nil {
		return err
	}
	begun := time.Now()
	e.At, e.Node = begun.Sub(p.begun).Seconds(), uint64(id)
	if err := p.Join(p.ctx, leader, id); err != nil {
		return fmt.Errorf("learner %d joins: %w", id, err)
	}
	sent, err := p.Act(p.ctx, id, Act{Do: ActInstall})
	if err != nil {
		return fmt.Errorf("learner %d was sent no snapshot: %w", id, err)
	}
	e.Installed, e.Bytes = milliseconds(time.Since(begun)), sent.Bytes
	if p.catchUp(id, leader) > 0 {
		e.Recovery = milliseconds(time.Since(begun))
	}
	e.Took = milliseconds(time.Since(begun))
	return nil
}
