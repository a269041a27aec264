package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/join/search"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// A node whose log is damaged or lost can't go on under its ID. If it has found its cluster by itself,
// it can do so again: it sets its data aside, and joins under a new ID. Before that, each of its groups
// must show that it goes on without this node, whose disk may still be of use. This file decides that,
// and internal/repair moves the files. Damaged snapshots need no repair, since the leader sends another.

// repairer repairs the directories of a node or a host before they are opened.
type repairer struct {
	cfg  Config // as the program gave it
	host bool
	sm   StateMachine // nil for a host and for a witness
}

// repaired is a repair that was finished at this start.
type repaired struct {
	event  Rejoined
	groups []GroupID // in ascending order
}

// eventFor returns what a group reports once it is a member again, nil for nothing.
func (done *repaired) eventFor(group GroupID) *Rejoined {
	if done == nil {
		return nil
	}
	if _, found := slices.BinarySearch(done.groups, group); !found {
		return nil
	}
	return &done.event
}

// repairsItself reports whether the configuration lets a node replace itself.
func (c *Config) repairsItself() bool { return c.NodeID == 0 && len(c.Join) > 0 }

// hasLogFiles reports whether the engine keeps the log in the data directory.
func (c *Config) hasLogFiles() bool { return c.Dir != "" && c.Log == nil }

func keepsOwnState(sm StateMachine) bool {
	_, onDisk := sm.(pipeline.OnDisk)
	return onDisk
}

// openRepairing calls open, after a repair if one is needed and allowed.
func openRepairing[T any](p repairer, open func(*repaired) (*T, error)) (*T, error) {
	if !p.cfg.hasLogFiles() {
		return open(nil)
	}
	files := p.cfg.nodeFiles()
	allowed := p.cfg.repairsItself() && !keepsOwnState(p.sm) && !files.BeingMade()
	var damage error
	switch {
	case files.Begun(): // it was decided under an earlier configuration
	case allowed && lostLog(files) != nil:
	default:
		opened, err := withSpace(&p, func() (*T, error) {
			err := p.checkClaim(files)
			if err != nil {
				return nil, err
			}
			return open(nil)
		})
		halfMoved := errors.Is(err, wal.ErrNoLog) && files.LogMovedEarlier()
		damaged := errors.Is(err, codec.ErrCorrupt) || halfMoved || errors.Is(err, errOtherLog)
		if !allowed || !damaged {
			return opened, err
		}
		damage = err
	}
	done, err := withSpace(&p, func() (*repaired, error) { return p.run(files, damage) })
	if err != nil {
		return nil, err
	}
	opened, err := withSpace(&p, func() (*T, error) { return open(done) })
	if err != nil && done != nil {
		err = fmt.Errorf("after a repair, which has set the old data aside in %s: %w", done.event.Dir, err)
	}
	return opened, err
}

// withSpace calls attempt, and again for as long as it fails on a full disk where something can give
// way. A failed attempt must have released the locks of the directories.
func withSpace[T any](p *repairer, attempt func() (T, error)) (T, error) {
	for {
		result, err := attempt()
		if !p.cfg.spaceMayHelp(err) {
			return result, err
		}
		cfg, invalid := p.checkedConfig()
		if invalid != nil || !cfg.freeSpaceClosed() {
			return result, err
		}
	}
}

// spaceMayHelp reports whether a start has failed on a full disk, and may be repeated. A state machine
// that has failed is not used again, nor is a transport of the program that has been closed.
func (c *Config) spaceMayHelp(err error) bool {
	diskFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	machineFailed := errors.As(err, new(*StateMachineError))
	transportClosed := c.Transport != nil && !errors.As(err, new(logNotOpened))
	return diskFull && !machineFailed && !transportClosed
}

// logNotOpened is an error from opening the log, which comes before any use of the transport.
type logNotOpened struct{ error }

func (e logNotOpened) Unwrap() error { return e.error }

func (c *Config) nodeFiles() repair.Node {
	n := repair.Node{FS: c.dataFS(), Dir: c.Dir, SnapshotFS: c.SnapshotFS, SnapshotDir: c.SnapshotDir}
	if n.SnapshotFS == nil {
		n.SnapshotFS = vfs.NewOwned(n.SnapshotDir, nil)
	}
	return n
}

// lostLog returns an error if the directories have files of a log that is gone.
func lostLog(files repair.Node) error {
	orphan, _ := files.Orphan() // opening the node reports a directory that can't be read
	if orphan == "" {
		return nil
	}
	return fmt.Errorf("%s has no log, but %s belongs to one; mount the volume of that log, or delete the snapshots "+
		"and the rest of the node's data if it is permanently lost: %w", files.Dir, orphan, wal.ErrNoLog)
}

// run locks the directories and repairs them. damage is nil if the log was not opened. The result is
// nil if another process has done the work meanwhile.
func (p *repairer) run(files repair.Node, damage error) (_ *repaired, err error) {
	cfg, err := p.checkedConfig()
	if err != nil {
		return nil, err
	}
	unlock, err := files.Lock()
	if err != nil {
		return nil, errors.Join(damage, err)
	}
	defer func() { err = errors.Join(err, unlock()) }()
	var cause error
	if !files.Begun() {
		cause = damage
		if cause == nil {
			cause = lostLog(files)
		}
		if cause == nil {
			return nil, nil
		}
		err = p.begin(&cfg, files, repair.Reason{Cause: cause.Error(), LogLost: damage == nil})
		if err != nil {
			return nil, fmt.Errorf("%w; the node can't rejoin the cluster: %w", cause, err)
		}
	}
	result, err := files.Finish()
	if err != nil {
		return nil, fmt.Errorf("the repair of %s is not finished, and continues at the next start: %w", files.Dir, err)
	}
	if cause == nil {
		cause = earlierCause(result.Reason)
	}
	cfg.logger(ComponentLog).Error("the log is damaged, so this node joins the cluster again under a new ID; "+
		"delete the old data once you don't need it", "dir", strings.Join(result.Folders, ", "), "error", cause)
	done := &repaired{event: Rejoined{Cause: cause}, groups: result.Groups}
	if len(result.Folders) > 0 {
		done.event.Dir = result.Folders[0]
	}
	return done, nil
}

// earlierCause is the cause of a repair that an earlier process began.
type earlierCause repair.Reason

func (c earlierCause) Error() string { return c.Cause }

func (c earlierCause) Unwrap() error {
	if c.LogLost {
		return wal.ErrNoLog
	}
	return codec.ErrCorrupt
}

// checkedConfig returns the complete configuration, under a temporary ID. A start that fails for its
// arguments must not change any file.
func (p *repairer) checkedConfig() (Config, error) {
	cfg := p.cfg
	if cfg.repairsItself() {
		cfg.NodeID = drawNodeID()
	}
	cfg, err := cfg.withDefaults()
	if err == nil && !p.host {
		err = cfg.checkMachine(p.sm)
	}
	return cfg, err
}

// begin decides the repair, or returns why the node must keep its data.
func (p *repairer) begin(cfg *Config, files repair.Node, why repair.Reason) error {
	data, err := files.Read()
	if err != nil {
		return err
	}
	why.Groups = data.Groups()
	if !p.host {
		if slices.ContainsFunc(why.Groups, func(group GroupID) bool { return group != theGroup }) {
			return fmt.Errorf("its files belong to groups %v, which need OpenHost", why.Groups)
		}
		why.Groups = []GroupID{theGroup}
	}
	err = data.CheckManual()
	if err == nil && !why.LogLost { // otherwise no log is given up
		err = files.CheckInterval(time.Now())
		if err == nil && p.host {
			err = data.CheckListed()
		}
	}
	if err == nil {
		_, err = cfg.newestSnapshots(data.SnapshotGroups())
	}
	if err == nil {
		err = cfg.awaitLeaders(why.Groups)
	}
	if err != nil {
		return err
	}
	return files.Begin(time.Now(), why)
}

// awaitLeaders returns nil once all groups have shown that they have a quorum without this node.
func (c *Config) awaitLeaders(groups []GroupID) error {
	asking := *c
	if c.Listener != nil { // the repaired node still needs it
		asking.Listener = newUnusedListener(c.Listener.Addr())
	}
	transport, err := newTransport(&asking, codec.Incarnation{1})
	if err != nil {
		return err
	}
	defer transport.Close()
	err = transport.Start(codec.Link{
		Incarnation: codec.Incarnation{1},
		Verify:      func(NodeID, codec.Incarnation) error { return errors.New("this node is damaged") },
		Deliver:     func([]codec.Packet) {},
		Down:        func(NodeID, codec.Lane) {},
	})
	if err != nil {
		return err
	}
	questions := make([]GroupID, len(groups))
	for i, group := range groups {
		questions[i] = asked(group)
	}
	return search.AwaitLeaders(c.Join, c.Dial != nil, questions, transport.(located).Ask, c.ElectionTimeoutMax)
}

// listGroups returns the list that tells a later repair which groups the host has. Every host with
// a data directory keeps one, since its next start may have another configuration.
func (c *Config) listGroups(log pipeline.Log) *repair.GroupList {
	if !c.hasLogFiles() {
		return nil
	}
	return repair.OpenGroupList(c.dataFS(), c.Dir, host.Held(log), func(err error) {
		c.logger(ComponentLog).Warn("the groups of this host could not be listed in its data directory; "+
			"if its log is damaged at the next start, it will not repair itself", "dir", c.Dir, "error", err)
	})
}

// keepGroupList updates the list in a directory that a host has used, and a single node opens now.
func (c *Config) keepGroupList(log pipeline.Log, sm StateMachine) {
	if c.hasLogFiles() && repair.HasGroupList(c.dataFS(), c.Dir) {
		list := c.listGroups(log)
		list.Opening(theGroup, keepsOwnState(sm))
		list.Wait()
	}
}
