package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/chaos/testbed"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/engine"
)

// onEachNode returns a kind that performs an operation on each node in turn.
func onEachNode(name, about string, do func(ctx context.Context, s *injection, host int) error) *Kind {
	return &Kind{Name: name, About: about, inject: func(ctx context.Context, s *injection) (string, healer, error) {
		for _, n := range s.numbers() {
			if err := do(ctx, s, n); err != nil {
				return "", nil, err
			}
			s.hits++
		}
		return "all nodes in turn", nil, nil
	}}
}

// stop shuts a node down gracefully with SIGTERM, and waits for it to exit.
func (s *injection) stop(ctx context.Context, n int) error {
	if _, err := s.testbed.Begin(testbed.Terminated, n); err != nil {
		return err
	}
	select {
	case <-s.testbed.Ended(n):
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(patience):
		return fmt.Errorf("node %d does not end by SIGTERM\n%s", s.host(n).node(), s.outputTail(n))
	}
	if err := s.testbed.Wait(n); err != nil {
		return fmt.Errorf("node %d ended with %w\n%s", s.host(n).node(), err, s.outputTail(n))
	}
	return nil
}

// restart shuts a node down and starts it again.
func (s *injection) restart(ctx context.Context, n int) error {
	if err := s.stop(ctx, n); err != nil {
		return err
	}
	return s.recover(ctx)
}

// upgrade restarts each node that runs the older build with the current build.
func upgrade(ctx context.Context, s *injection) (string, healer, error) {
	if s.opts.From == "" {
		return "", nil, fmt.Errorf("no older program is given (--from): %w", testbed.ErrCantTry)
	}
	if !slices.ContainsFunc(s.hosts, func(one *host) bool { return one.old }) {
		return "", nil, fmt.Errorf("all nodes are upgraded: %w", testbed.ErrCantTry)
	}
	var upgraded []int
	for _, one := range s.hosts {
		if !one.old {
			continue
		}
		one.old = false
		if err := s.restart(ctx, one.number); err != nil {
			return "", nil, err
		}
		upgraded = append(upgraded, one.number)
	}
	s.hits = len(upgraded)
	return hostNames(upgraded), nil, nil
}

// exchange replaces a node with a new one.
func exchange(ctx context.Context, s *injection) (string, healer, error) {
	n := s.some(1)[0]
	old := s.host(n).node()
	err := s.replace(ctx, n)
	s.hits = 1
	return fmt.Sprintf("node %d replaced by node %d", old, s.host(n).node()), nil, err
}

// crashesMax bounds the leader crashes while a node is replaced. Without a limit, the two remaining
// voters would rarely both be up for long enough to finish the change in many groups.
const crashesMax = 12

// exchangeAmidCrashes replaces a node while the current leader is killed and restarted repeatedly.
func exchangeAmidCrashes(ctx context.Context, s *injection) (string, healer, error) {
	n := s.some(1, s.leader)[0]
	old, ended := s.host(n).node(), make(chan error, 1)
	// Goroutine: replaces the node while leaders crash; awaited below.
	go func() { ended <- s.replace(ctx, n) }()
	for s.hits = 1; ; {
		hold(ctx, time.Duration(s.random.Int64N(int64(electionMin))))
		select {
		case err := <-ended:
			return fmt.Sprintf("node %d replaced by node %d, %d crashes", old, s.host(n).node(), s.hits-1), nil, err
		default:
		}
		leader, _, err := s.cluster.leader(ctx, s.group)
		if err != nil || leader == n || s.hits > crashesMax {
			continue
		}
		err = s.kill(leader)
		hold(ctx, electionMin)
		if err = errors.Join(err, s.start(leader)); err != nil {
			return "", nil, errors.Join(err, <-ended)
		}
		s.hits++
	}
}

// leavingMax bounds the random time that a node gets to leave a group before it is killed. Leaving
// usually takes less.
const leavingMax = 30 * time.Millisecond

// leaveGroup removes a node from one group. The node deletes the group's data and rejoins as a new
// member with an empty log, while its other groups keep running. In half of the injections, the
// node is also killed and restarted while it leaves.
func leaveGroup(ctx context.Context, s *injection) (string, healer, error) {
	if len(s.groups) == 1 {
		return "", nil, fmt.Errorf("nodes have one group (--groups): %w", testbed.ErrCantTry)
	}
	n := s.some(1)[0]
	if err := s.dismiss(ctx, s.group, s.host(n).node()); err != nil {
		return "", nil, err
	}
	hold(ctx, time.Duration(s.random.Int64N(int64(electionMin))))
	whom, leave := hostNames([]int{n}), func(ctx context.Context, c *member.Client) error { return c.Leave(ctx) }
	if s.random.IntN(2) == 0 {
		soon, cancel := context.WithTimeout(ctx, time.Duration(s.random.Int64N(int64(leavingMax))))
		if c, err := s.host(n).connect(soon, s.group); err == nil {
			_ = leave(soon, c) // the request is repeated below in any case
		}
		cancel()
		if err := errors.Join(s.kill(n), s.start(n)); err != nil {
			return "", nil, err
		}
		whom += ", killed meanwhile"
	}
	s.hits = 1
	err := s.ask(ctx, n, s.group, fmt.Sprintf("node %d leaving group %d", s.host(n).node(), s.group.id), leave)
	if err == nil {
		err = s.admit(ctx, s.group, n)
	}
	return whom, nil, err
}

// entriesMax bounds the random number of entries to wait for between backup and restore. The
// restored node can sometimes catch up from the log, and sometimes needs a snapshot.
const entriesMax = 2000

// restoredBackup stops nodes to back them up, restarts them and waits for more writes, then stops
// them again and restores backups. The seed decides three things: whether nodes are killed or shut
// down gracefully, whether all nodes are stopped or only the restored ones, and whether the leader
// or a minority of followers is restored.
func restoredBackup(ctx context.Context, s *injection) (string, healer, error) {
	if err := s.testbed.CanBackUp(); err != nil {
		return "", nil, err
	}
	stop, how := s.stop, "stopped"
	if s.random.IntN(2) == 0 {
		stop, how = func(_ context.Context, n int) error { return s.kill(n) }, "killed"
	}
	restored := theLeader(s)
	if s.random.IntN(2) == 0 {
		restored = s.some(s.minority(), s.leader) // the most that a cluster can tolerate
	}
	down := restored
	if s.random.IntN(2) == 0 {
		down = s.numbers()
	}
	stopAll := func() error { return atOnce(down, func(n int) error { return stop(ctx, n) }) }
	for _, do := range []func() error{
		stopAll,
		func() error { return atOnce(down, s.testbed.Backup) },
		func() error { return s.recover(ctx) },
		// Make the original leader lead again: its copy then lacks a leadership of its own.
		func() error { return s.lead(ctx, s.leader) },
		func() error { return s.writeOn(ctx, 1+s.random.IntN(entriesMax)) },
		stopAll,
		func() error { return atOnce(restored, s.testbed.Restore) },
	} {
		if err := do(); err != nil {
			return "", nil, err
		}
	}
	s.hits = len(restored)
	heal := func(ctx context.Context) error { return s.readmit(ctx, restored) }
	for _, i := range s.random.Perm(len(down)) {
		// Pause between the starts, so that some nodes may elect a leader without the others.
		if err := s.start(down[i]); err != nil {
			return "", heal, err
		}
		hold(ctx, time.Duration(s.random.Int64N(int64(2*electionMin))))
	}
	return fmt.Sprintf("hosts %v restored, hosts %v %s", restored, down, how), heal, nil
}

// restoredVolume copies the directory of a running node, waits for more writes, kills the node, and
// starts it from the copy at once. All others keep running, so the node must catch up.
func restoredVolume(ctx context.Context, s *injection) (string, healer, error) {
	if err := s.testbed.CanBackUp(); err != nil {
		return "", nil, err
	}
	n := s.leader
	if s.random.IntN(2) == 0 {
		n = s.some(1, s.leader)[0]
	}
	for _, do := range []func() error{
		func() error { return s.testbed.BackupRunning(n) },
		func() error { return s.writeOn(ctx, 1+s.random.IntN(entriesMax)) },
		func() error { return s.kill(n) },
		func() error { return s.testbed.Restore(n) },
		func() error { return s.start(n) },
	} {
		if err := do(); err != nil {
			return "", nil, err
		}
	}
	s.hits = 1
	return hostNames([]int{n}), nil, nil
}

// lead makes the node on a host the leader of the fault's group.
func (s *injection) lead(ctx context.Context, n int) error {
	return s.ask(ctx, 0, s.group, "a transfer", func(ctx context.Context, c *member.Client) error {
		if st, err := c.Status(ctx); err != nil || st.Node == s.host(n).node() {
			return err
		}
		return c.Transfer(ctx, s.host(n).node())
	})
}

// writeOn waits until clients have written this number of entries to the fault's group.
func (s *injection) writeOn(ctx context.Context, entries int) error {
	var first engine.Index
	return s.until(ctx, fmt.Sprint(entries, " entries"), func(ctx context.Context) error {
		_, leader, err := s.cluster.leader(ctx, s.group)
		if first == 0 {
			first = leader.Last
		}
		if err == nil && leader.Last < first+engine.Index(entries) {
			err = fmt.Errorf("only %d so far", leader.Last-first)
		}
		return err
	})
}

// stuckMax is how long a restored node may take to catch up. refusedMax is how long it must keep
// reporting a refusal before that counts as final, since a new leader may accept it.
const stuckMax, refusedMax = time.Minute, 10 * electionMin

// Violations by a restored node.
const (
	stuck    = "a node with the files of a backup neither catches up nor says that it is refused"
	nameless = "a node with the files of a backup is refused with an error that does not name it"
)

// readmit waits until the restored nodes have caught up, and compares the states of all nodes. It
// replaces a node that does not catch up, as an operator would. That is a violation unless the
// engine refused the node with an error that names it.
func (s *injection) readmit(ctx context.Context, hosts []int) error {
	for _, n := range hosts {
		refused, why, err := s.catchUp(ctx, n)
		if err == nil {
			err = s.compare(ctx)
		}
		if err != nil {
			return err
		}
		if why == nil {
			continue
		}
		old := s.host(n).node()
		s.opts.Tell(fmt.Sprintf("         node %d does not come back from its backup, and is replaced: %v", old, why))
		switch {
		case !refused:
			s.wrong.Fault(stuck, "node %d: %v", old, why)
		case !strings.Contains(why.Error(), fmt.Sprint("node ", old)):
			s.wrong.Fault(nameless, "node %d: %v", old, why)
		}
		if err := s.replace(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// catchUp waits until a node has applied its leaders' logs, or it is clear that it won't. In the
// second case it returns the reason, and whether the engine has refused the node for good.
func (s *injection) catchUp(ctx context.Context, n int) (refused bool, why, err error) {
	began, since := time.Now(), time.Now()
	err = s.until(ctx, fmt.Sprintf("node %d after its restoration", s.host(n).node()), func(ctx context.Context) error {
		err := s.behind(ctx, n)
		if err == nil {
			why = nil
			return nil
		}
		if !errors.As(err, new(*member.ConnectionError)) || why == nil {
			// A connection error never replaces an earlier reason, since it only shows that the
			// node has just been restarted.
			refused, why = errors.Is(err, errEnded) || engine.ClassOf(err) == engine.ClassBroken, err
		}
		if !refused {
			since = time.Now()
		}
		if time.Since(since) > refusedMax || time.Since(began) > stuckMax {
			return nil
		}
		return err
	})
	return refused, why, err
}
