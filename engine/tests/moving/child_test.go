package moving

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// setup is the configuration of a child.
type setup struct {
	ID      codec.NodeID
	Dir     string
	Rate    int
	Restore int          // SnapshotReadBytesPerSecond
	Learner codec.NodeID // the learner's id, in the leading child
	Clients int
	Window  int  // puts that each client has in flight
	Files   bool // the body is in a file if it was restored, and computed if it grew
}

// command is a line sent to a child, reply the line it answers with.
type command struct {
	Do      string
	Members []codec.Node // of "initialize"
	Node    codec.Node   // of "add" and "remove"
	Bytes   int64        // of "grow"
	File    string       // of "profile": file for the CPU profile from now on; empty ends the profile
}

type reply struct {
	Err     string
	Address string
	Digest  digest
	Index   codec.Index
	Metrics engine.SnapshotMetrics
	Puts    uint64 // puts since the load began
	RSS     int64  // maximum resident set since the last "mark", in bytes
}

// member is a node in a child process.
type member struct {
	setup setup
	sm    *archive
	node  *engine.Raft
	load  *load
	rss   *watch

	profile *os.File // the current profile
}

// child runs a node and follows the commands on its standard input until that is closed.
func child(arg string) error {
	var m member
	if err := json.Unmarshal([]byte(arg), &m.setup); err != nil {
		return err
	}
	var err error
	dir := ""
	if m.setup.Files {
		dir = filepath.Join(m.setup.Dir, "state")
	}
	if m.sm, err = newArchive(dir); err != nil {
		return err
	}
	m.sm.nowhere = m.setup.Files
	cfg := engine.Config{
		NodeID: m.setup.ID, ClusterID: "moving", Dir: filepath.Join(m.setup.Dir, "node"), Listen: "127.0.0.1:0",
		ElectionTimeoutMin: 5 * time.Second, ElectionTimeoutMax: 10 * time.Second, SnapshotBytesPerSecond: m.setup.Rate,
		SnapshotReadBytesPerSecond: m.setup.Restore,
		Logger:                     slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo})),
		Keep:                       engine.LogKeep{Entries: -1},
	}
	cfg.Switches.NoElections = m.setup.ID != 1
	if m.node, err = engine.Open(cfg, m.sm); err != nil {
		return err
	}
	m.rss = newWatch()
	in, out := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	for in.Scan() {
		var c command
		if err := json.Unmarshal(in.Bytes(), &c); err != nil {
			return err
		}
		r, err := m.obey(&c)
		if err != nil {
			r.Err = err.Error()
		}
		if err := out.Encode(r); err != nil {
			return err
		}
	}
	m.endProfile()
	m.rss.stop()
	if m.load != nil {
		m.load.stop()
	}
	if err := m.node.Close(); err != nil {
		return err
	}
	return m.sm.close()
}

func (m *member) obey(c *command) (r reply, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	switch c.Do {
	case "address":
		r.Address = m.node.Addr()
	case "initialize":
		if err = m.node.Initialize(ctx, codec.NewMembership(codec.OneLeaderPerTerm, c.Members...)); err == nil {
			err = elect(ctx, m.node)
		}
	case "grow":
		_, err = m.node.Propose(ctx, growEntry(c.Bytes))
	case "snapshot":
		var at codec.LogID
		at, err = m.node.Trigger().Snapshot(ctx)
		r.Index = at.Index
	case "load":
		m.load = newLoad(m.node, m.setup.Clients, m.setup.Window)
	case "stop":
		m.load.stop()
		m.load = nil
		_, err = m.node.Propose(ctx, putEntry(nil, 0, nil)) // after the clients' last puts
	case "profile":
		if m.endProfile(); c.File != "" {
			if m.profile, err = os.Create(c.File); err == nil {
				err = pprof.StartCPUProfile(m.profile)
			}
		}
	case "look":
	case "mark":
		m.rss.mark()
	case "add":
		_, err = m.node.ChangeMembership(ctx, engine.AddLearner(c.Node))
	case "remove":
		_, err = m.node.ChangeMembership(ctx, engine.Remove(c.Node.ID))
	case "caught up":
		err = m.node.WaitCaughtUp(ctx, m.setup.Learner)
	case "digest":
		r.Digest, err = m.sm.digest()
	default:
		err = fmt.Errorf("unknown command %q", c.Do)
	}
	all := m.node.Metrics()
	r.Metrics, r.Index, r.RSS = all.Snapshots, all.Applied, m.rss.greatest()
	if m.load != nil {
		r.Puts = m.load.puts.Load()
	}
	return r, err
}

func (m *member) endProfile() {
	if m.profile != nil {
		pprof.StopCPUProfile()
		m.profile.Close()
		m.profile = nil
	}
}

// load is a set of clients that propose a window of puts, wait for the answers and repeat.
type load struct {
	puts   atomic.Uint64
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func newLoad(node *engine.Raft, clients, window int) *load {
	l := &load{}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	for c := range clients {
		l.wg.Go(func() { l.client(node, uint64(c)<<8, uint64(window)) })
	}
	return l
}

func (l *load) client(node *engine.Raft, keys, window uint64) {
	value, buf := bytes.Repeat([]byte{'v'}, 119), []byte(nil)
	var missing sync.WaitGroup
	answer := func(_ engine.Result, err error) {
		if err == nil {
			l.puts.Add(1)
		}
		missing.Done()
	}
	for n := uint64(0); l.ctx.Err() == nil; {
		missing.Add(int(window))
		for range window {
			n++
			buf = putEntry(buf[:0], keys|n%16, strconv.AppendUint(value[:100], n, 10))
			err := node.SubmitAsync(context.Background(), engine.Proposal{Data: buf}, answer)
			if errors.Is(err, engine.ErrBusy) {
				_, err = node.Propose(l.ctx, buf)
				answer(engine.Result{}, err)
			} else if err != nil {
				answer(engine.Result{}, err)
			}
		}
		missing.Wait()
	}
}

func (l *load) stop() {
	l.cancel()
	l.wg.Wait()
}

// watch records the maximum resident set of this process.
type watch struct {
	most atomic.Int64
	end  chan struct{}
	done chan struct{}
}

func newWatch() *watch {
	w := &watch{end: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(w.done)
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for {
			w.most.Store(max(w.most.Load(), resident()))
			select {
			case <-tick.C:
			case <-w.end:
				return
			}
		}
	}()
	return w
}

func (w *watch) mark()           { w.most.Store(resident()) }
func (w *watch) greatest() int64 { return w.most.Load() }
func (w *watch) stop()           { close(w.end); <-w.done }

// resident returns the resident set in bytes, or 0 if the system doesn't tell.
func resident() int64 {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var size, pages int64
	if _, err := fmt.Sscan(string(b), &size, &pages); err != nil {
		return 0
	}
	return pages * int64(os.Getpagesize())
}

// elect saves the wait for the first election. An attempt may fail while the others don't know the
// node yet, and each one gets more time, since the next one ends it.
func elect(ctx context.Context, node *engine.Raft) error {
	for wait := 50 * time.Millisecond; ; wait *= 2 {
		_ = node.Trigger().Elect() // refused if another node leads
		soon, cancel := context.WithTimeout(ctx, wait)
		_, err := node.WaitLeader(soon)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}
