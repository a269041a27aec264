package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
)

func ownCommand() Command {
	self, err := os.Executable()
	if err != nil {
		panic("BUG: a test without a binary: " + err.Error())
	}
	return Command{Path: self, Args: []string{beChild}}
}

func openProcesses(t *testing.T, s setting.Scenario) *processes {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	p, err := OpenProcesses(ctx, s, target.Site{Dir: t.TempDir()}, ownCommand())
	if err != nil {
		t.Fatal(err)
	}
	return p.(*processes)
}

func signal(pid int, s os.Signal) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return process.Signal(s)
}

// alive reports whether a process runs; one that has ended and that nobody has waited for does not.
func alive(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return signal(pid, syscall.Signal(0)) == nil && !errors.Is(err, os.ErrNotExist)
	}
	return !strings.Contains(string(status), "State:\tZ")
}

// TestProcesses: every store and way to put, and no process is left.
func TestProcesses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ store, net string }{{setting.StoreMemory, setting.NetTCP}, {setting.StoreWAL, setting.NetPlain}, {testenv.Pick(setting.StoreMemory, setting.StoreWAL), setting.NetTLS}} {
		s := scenario(3, 16, 32, c.store)
		s.Inflight, s.Net, s.Procs = 4, c.net, 3
		p := openProcesses(t, s)
		if a, err := askFor[About](t.Context(), p.node(3), question{Ask: askAbout}); a.GOMAXPROCS != 3 || err != nil {
			t.Errorf("GOMAXPROCS is not the 3 that was asked for: %+v, %v", a, err)
		}
		pids := p.PIDs()
		r := startLoad(t, p, s)
		r.more()
		v, m, err := r.finish()
		proven(t, v, err)
		if troubled(m) || len(pids) != 3 || pids[0] == os.Getpid() || len(p.Nodes()) != 3 {
			t.Errorf("%d errors, first %v; processes %v", m.Errors, m.FirstError, pids)
		}
		for _, pid := range pids {
			if alive(pid) {
				t.Errorf("process %d is left", pid)
			}
		}
	}
}

// TestGroupsInProcesses: every group is written, led by its node, and checked, whichever way the
// clients reach it.
func TestGroupsInProcesses(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	for name, adapt := range map[string]func(*setting.Scenario){
		"one connection":      func(*setting.Scenario) {},
		"gnet-tls with a map": func(s *setting.Scenario) { s.Net, s.Keys = setting.NetGnetTLS, 100 },
		"gnet":                func(s *setting.Scenario) { s.Connections, s.FrontEnd = 4, setting.FrontEndGnet },
		"embedded":            func(s *setting.Scenario) { s.Embedded = true },
	} {
		t.Run(name, func(t *testing.T) {
			s := scenario(3, 10, 32, setting.StoreMemory)
			s.Groups = 4
			adapt(&s)
			p := openProcesses(t, s)
			for i, want := range []codec.NodeID{1, 2, 3, 1} {
				if s.Embedded {
					want = 1
				}
				await(t, "a leader at home", func() bool {
					leader, _ := p.routes[i].leader(t.Context())
					return leader == want
				})
			}
			r := startLoad(t, p, s)
			r.more()
			await(t, "writes to each group", func() bool {
				return !slices.ContainsFunc(p.routes, func(g *route) bool {
					heard, _, _ := g.statuses(t.Context(), true)
					return heard[0] == nil || heard[0].Applied < 50
				})
			})
			v, _, err := r.finish()
			proven(t, v, err)
			if len(p.Replicas()) != 12 {
				t.Errorf("%d state machines, want one for each of 4 groups and 3 nodes", len(p.Replicas()))
			}
		})
	}
}

// TestClientsAreSpreadOverTheirConnections: each connection carries writes, before and after the
// leader is lost.
func TestClientsAreSpreadOverTheirConnections(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	s := scenario(3, 8, 32, setting.StoreWAL)
	s.Connections = 4
	p := openProcesses(t, s)
	r := startLoad(t, p, s)
	for _, failover := range []bool{false, true} {
		var used *stream
		await(t, "answers on all connections", func() bool {
			if used = p.routes[0].current.Load(); used == nil || !used.client.Open() {
				return false
			}
			used.pool.mu.Lock()
			defer used.pool.mu.Unlock()
			return len(used.pool.more) == 3 && !slices.ContainsFunc(used.pool.more, func(s *stream) bool {
				_, heard := s.client.Waiting()
				return heard < 10
			})
		})
		if !failover {
			if _, err := p.Kill(used.node); err != nil {
				t.Fatal(err)
			}
			if err := p.Restart(used.node); err != nil {
				t.Fatal(err)
			}
			await(t, "the end of the connections", func() bool { return !used.client.Open() })
		}
	}
	r.more()
	v, _, err := r.finish()
	proven(t, v, err)
}

// TestEmbeddedClientsKeepTheirLeader: node 1 runs in this process, and gets the leadership back if
// it loses it.
func TestEmbeddedClientsKeepTheirLeader(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	s := scenario(3, 8, 32, setting.StoreMemory)
	s.Processes, s.Embedded = true, true
	p := openProcesses(t, s)
	r := startLoad(t, p, s)
	r.more()
	await(t, "a transfer", func() bool { return p.local.groups[0].Replica.Transfer(t.Context(), 2) == nil })
	r.more()
	await(t, "node 1 as the proposer", func() bool {
		proposer, _ := p.Proposer()
		return proposer == p.local.groups[0].Replica
	})
	used := p.Counters().CPU
	if children := p.counted[1].CPU + p.counted[2].CPU; len(p.PIDs()) != 2 || math.Abs(used-children) > 1e-6 {
		t.Errorf("children %v took %v s of %v s, want two, and this process not counted twice", p.PIDs(), children, used)
	}
	v, _, err := r.finish()
	proven(t, v, err)
}

// TestEmbeddedClientsKeepTheirFollower: node 1 runs in this process, and gives the leadership back
// if it gets it.
func TestEmbeddedClientsKeepTheirFollower(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	s := scenario(3, 8, 32, setting.StoreMemory)
	s.Processes, s.Embedded, s.WriteAt, s.Inflight = true, true, setting.WriteAtFollower, 1
	p := openProcesses(t, s)
	r := startLoad(t, p, s)
	r.more()
	await(t, "a transfer", func() bool {
		_, err := p.routes[0].ask(t.Context(), p.node(2), question{Ask: askTransfer, To: 1})
		return err == nil
	})
	r.more()
	await(t, "node 1 as a follower of node 2", func() bool {
		proposer, _ := p.Proposer()
		return proposer == target.Follower{Forwarder: p.local.groups[0].forwarder, Leader: 2}
	})
	v, _, err := r.finish()
	proven(t, v, err)
}

// TestKilledProcess: a node that is killed does not end the run, nor hide what the others can
// prove.
func TestKilledProcess(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	s := scenario(3, 16, 32, testenv.Pick(setting.StoreMemory, setting.StoreWAL))
	p := openProcesses(t, s)
	r := startLoad(t, p, s)
	r.more()
	var leader codec.NodeID
	await(t, "a leader", func() (ok bool) {
		var err error
		leader, err = p.routes[0].leader(t.Context())
		return err == nil
	})
	if err := signal(p.PIDs()[leader-1], os.Kill); err != nil {
		t.Fatal(err)
	}
	r.more()
	v, _, err := r.finish()
	if v.OK || len(v.Reasons) > 0 || err == nil || !strings.Contains(err.Error(), fmt.Sprintf("node %d, process %d, ended with signal: killed", leader, p.PIDs()[leader-1])) {
		t.Errorf("%+v, %v, want it not proven, and who was killed", v, err)
	}
	for i, applied := range v.Applied {
		if killed := i+1 == int(leader); killed != (applied == 0) || !killed && applied < v.Acknowledged {
			t.Errorf("node %d applied %d of %d", i+1, applied, v.Acknowledged)
		}
	}
}

// TestMajorityKilled: when too few nodes are left the clients end, in words.
func TestMajorityKilled(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	s := scenario(3, 8, 32, setting.StoreMemory)
	p := openProcesses(t, s)
	r := startLoad(t, p, s)
	r.more()
	for _, n := range p.nodes[:2] {
		if err := n.process.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		<-n.process.Ended()
	}
	if !testenv.Long() {
		// End the search for a leader as its timeout would. [TestClientsGiveUp] waits for that in
		// virtual time.
		await(t, "the loss of the leader", func() bool { return p.routes[0].current.Load() == nil })
		p.end()
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if !r.Drain(ctx) {
		t.Fatal("clients go on")
	}
	if _, err := p.Proposer(); !errors.Is(err, load.ErrGone) || !strings.Contains(err.Error(), "no leader within 30s") {
		t.Errorf("%v, want ErrGone", err)
	}
	v, _, err := r.finish()
	if v.OK || err == nil || !strings.Contains(err.Error(), "ended with signal: killed") {
		t.Errorf("%+v, %v", v, err)
	}
}

// TestClientsGiveUp after 30 s without a leader, and not before.
func TestClientsGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemote(runA, nil, 1)
		defer r.end()
		r.looking.Go(r.routes[0].look)
		time.Sleep(goneAfter)
		if _, err := r.Proposer(); !errors.Is(err, target.ErrNoLeader) {
			t.Errorf("%v, want ErrNoLeader", err)
		}
		time.Sleep(2 * lookPause)
		if _, err := r.Proposer(); !errors.Is(err, load.ErrGone) {
			t.Errorf("%v, want ErrGone", err)
		}
	})
}

// TestClusterWithoutLeaderHasNotSettled: followers that are cut off are behind, but have lost
// nothing.
func TestClusterWithoutLeaderHasNotSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemote(runA, nil, 1)
		defer r.end()
		r.routes[0].look() // until it gives up
		if err := r.Settle(t.Context()); !errors.Is(err, load.ErrGone) {
			t.Errorf("%v, want ErrGone", err)
		}
	})
}

// TestProcessThatCannotStart: why is said, and nothing is left.
func TestProcessThatCannotStart(t *testing.T) {
	t.Parallel()
	s := scenario(3, 1, 32, setting.StoreWAL)
	file := t.TempDir() + "/file"
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenProcesses(t.Context(), s, target.Site{Dir: file}, ownCommand()); err == nil || !strings.Contains(err.Error(), "node 3 did not start") || !strings.Contains(err.Error(), "want a directory") {
		t.Errorf("below a file: %v", err)
	}
	if _, err := OpenProcesses(t.Context(), s, target.Site{Dir: t.TempDir()}, Command{Path: "/no/such/program"}); err == nil || !strings.Contains(err.Error(), "start the process of node 3") {
		t.Errorf("no program: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := OpenProcesses(ctx, s, target.Site{Dir: t.TempDir()}, ownCommand()); !errors.Is(err, context.Canceled) {
		t.Errorf("ended before it began: %v", err)
	}
}

// startAndWait starts nodes, says which processes they are, and waits until it is killed.
func startAndWait(dir string) {
	p, err := OpenProcesses(context.Background(), scenario(3, 1, 32, setting.StoreMemory), target.Site{Dir: dir}, ownCommand())
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(strings.Trim(fmt.Sprint(p.(*processes).PIDs()), "[]"))
	select {}
}

// TestOrphans: nodes end with the process that started them, also where that had no chance to end
// them.
func TestOrphans(t *testing.T) {
	t.Parallel()
	parent := exec.Command(ownCommand().Path, beParent, t.TempDir())
	out, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = parent.Process.Kill() }()
	line, _ := bufio.NewReader(out).ReadString('\n')
	var pids [3]int
	if _, err := fmt.Sscan(line, &pids[0], &pids[1], &pids[2]); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	if err := parent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = parent.Wait() // killed
	await(t, "no node is left", func() bool { return !alive(pids[0]) && !alive(pids[1]) && !alive(pids[2]) })
}

// PIDs returns the process of each node.
func (p *processes) PIDs() []int {
	var list []int
	for _, n := range p.children() {
		list = append(list, n.process.Process.Pid)
	}
	return list
}
