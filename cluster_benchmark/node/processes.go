package node

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/profile"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/trust"
)

// Command is a program that calls [Child].
type Command struct {
	Path string
	Args []string
	// Profiles are written by each node in the measured time, with its number in the names.
	Profiles profile.Files
}

// Child runs a node for the parent process: it reads a [Config] as a line of JSON from in and writes a line to out once it serves. It
// ends with in, so that no node outlives its parent. The error says why the node could not be opened, or failed.
func Child(in io.Reader, out io.Writer, build result.Build) error {
	lines := bufio.NewReader(in)
	line, err := lines.ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("configuration on standard input: %w, want one line of JSON", err)
	}
	var cfg Config
	if err := json.Unmarshal(line, &cfg); err != nil {
		return fmt.Errorf("configuration on standard input: %w", err)
	}
	if cfg.GOMAXPROCS > 0 {
		runtime.GOMAXPROCS(cfg.GOMAXPROCS)
	}
	n, err := Open(cfg, build)
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	if err := json.NewEncoder(out).Encode(ready{Clients: n.Addr(), Peers: n.raft.Addr()}); err == nil {
		// Goroutine: waits for the end of the standard input; ends with it, or with the process.
		go func() {
			_, _ = io.Copy(io.Discard, lines) // however it ends, who started this process is gone or wants it to end
			close(ended)
		}()
		select {
		case <-ended:
		case <-n.Ended():
		}
	}
	return n.Close()
}

// child is the process of a node.
type child struct {
	*cleanup.Child
	node  codec.NodeID
	stdin io.WriteCloser // closed: the process is to end
	ready ready
}

// processes is a cluster with a child process for each node.
type processes struct {
	*remote
	scenario setting.Scenario
	dir      string
	command  Command
	signs    *trust.Authority // of the certificates, nil without TLS
	profiled []*peer          // write profiles. Owner: the measuring goroutine
}

// ready is the line that a child writes once it serves, with its addresses.
type ready struct {
	Clients string `json:"clients"`
	Peers   string `json:"peers"`
}

const clusterName = "benchmark"

const anyPort = "127.0.0.1:0"

// OpenProcesses starts a process for each node, forms a cluster and waits for its leader. dir is an empty directory for their data.
func OpenProcesses(ctx context.Context, s setting.Scenario, dir string, command Command) (target.Target, error) {
	p := &processes{remote: newRemote(newRun(), nil), scenario: s, dir: dir, command: command}
	if err := p.form(ctx); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func (p *processes) form(ctx context.Context) (err error) {
	if p.scenario.Net == setting.NetTLS {
		if p.signs, p.secure, err = newTrust(); err != nil {
			return err
		}
	}
	var members []codec.Node
	for i := range p.scenario.Nodes {
		n, err := p.start(ctx, codec.NodeID(i+1), anyPort)
		if err != nil {
			return err
		}
		p.nodes, members = append(p.nodes, n), append(members, codec.Node{ID: n.node, Address: n.process.ready.Peers})
	}
	first, err := p.node(1).connect(ctx)
	if err == nil {
		err = first.client.Initialize(ctx, members...)
	}
	if err != nil {
		return err
	}
	return p.begin(ctx, p.scenario)
}

// start starts a node's process with this address for peers.
func (p *processes) start(ctx context.Context, id codec.NodeID, peers string) (*peer, error) {
	s := p.scenario
	dir := filepath.Join(p.dir, fmt.Sprintf("node-%d", id))
	cfg := Config{Cluster: clusterName, Node: id, Peers: peers, Clients: anyPort, Store: s.Store, Event: s.Event, Snapshots: dir + "-snapshots",
		GOMAXPROCS: s.Procs, Profiles: profilesOf(id, p.command)}
	if s.Store == setting.StoreWAL {
		cfg.Dir, cfg.WALBackend = dir, s.WALBackend
	}
	if s.NoStages {
		cfg.Stages = "off"
	}
	if p.signs != nil {
		if err := certify(&cfg, p.signs, p.dir); err != nil {
			return nil, err
		}
	}
	c, err := startChild(ctx, cfg, p.command)
	if err != nil {
		return nil, err
	}
	return &peer{remote: p.remote, node: id, address: c.ready.Clients, process: c}, nil
}

// startChild starts a process and waits until it serves.
func startChild(ctx context.Context, cfg Config, command Command) (*child, error) {
	request, err := json.Marshal(cfg)
	if err != nil {
		return nil, err
	}
	process := exec.Command(command.Path, command.Args...)
	stdin, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	started, err := cleanup.Watch(process, new(cleanup.Output))
	if err != nil {
		return nil, fmt.Errorf("start the process of node %d: %w", cfg.Node, err)
	}
	c := &child{Child: started, node: cfg.Node, stdin: stdin}
	// Goroutine: kills the process if ctx ends during its start; returns at once.
	unhook := context.AfterFunc(ctx, func() { _ = c.Process.Kill() })
	if _, err = stdin.Write(append(request, '\n')); err == nil {
		err = json.NewDecoder(out).Decode(&c.ready)
	}
	if !unhook() || err != nil {
		ended := c.stop()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, fmt.Errorf("node %d did not start: %w", c.node, errors.Join(ended, err))
	}
	return c, nil
}

// endTimeout bounds the end of a process; then it is killed.
const endTimeout = 20 * time.Second

// stop ends the process and waits for it. The error says how it ended, if not as requested.
func (c *child) stop() error {
	_ = c.stdin.Close() // it fails where the process has ended
	// Goroutine: kills a process that does not exit in time; returns at once.
	killed := time.AfterFunc(endTimeout, func() { _ = c.Process.Kill() })
	err := c.Err()
	if late := !killed.Stop(); late {
		return fmt.Errorf("node %d, process %d, did not end within %v", c.node, c.Process.Pid, endTimeout)
	}
	if err != nil {
		reason, _, _ := strings.Cut(c.Reason(), "\n")
		return fmt.Errorf("node %d, process %d, ended with %w: %s", c.node, c.Process.Pid, err, reason)
	}
	return nil
}

// Close fetches each node's state and ends all processes. The error has the exit of processes that ended earlier.
func (p *processes) Close() error {
	err := p.remote.Close()
	ends := member.AtOnce(p.all(), func(_ int, n *peer) error { return n.process.stop() })
	return errors.Join(append(ends, err)...)
}

// Play implements [target.Eventful].
func (p *processes) Play(ctx context.Context, duration time.Duration) ([]result.Event, error) {
	return target.Play(ctx, duration, p.scenario, p)
}

// Leading implements [target.Cast].
func (p *processes) Leading(ctx context.Context) (codec.NodeID, error) { return p.leader(ctx) }

// Act implements [target.Cast]: the node's process performs the step.
func (p *processes) Act(ctx context.Context, id codec.NodeID, act target.Act) (target.Standing, error) {
	return askFor[target.Standing](ctx, p.node(id), question{Ask: askAct, Act: &act})
}

// Join implements [target.Cast].
func (p *processes) Join(ctx context.Context, leader, id codec.NodeID) error {
	n, err := p.start(ctx, id, anyPort)
	if err != nil {
		return err
	}
	if _, err := p.Act(ctx, leader, target.Act{Do: target.ActAdmit, Node: id, Address: n.process.ready.Peers}); err != nil {
		return errors.Join(err, n.process.stop())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nodes = append(slices.Clip(p.nodes), n)
	return nil
}

// Kill implements [target.Cast] with SIGKILL.
func (p *processes) Kill(id codec.NodeID) (time.Time, error) {
	n := p.node(id)
	_ = p.count(int(id-1), n) // it is the last chance; one that does not say counts with what it told before
	at := time.Now()
	if err := n.process.Process.Kill(); err != nil {
		return at, fmt.Errorf("process %d: %w", n.process.Process.Pid, err)
	}
	<-n.process.Ended()
	return at, nil
}

// restartTimeout bounds the restart of a process, even after the end of the measured time.
const restartTimeout = 30 * time.Second

// Restart implements [target.Cast].
func (p *processes) Restart(id codec.NodeID) error {
	ctx, cancel := context.WithTimeout(context.Background(), restartTimeout)
	defer cancel()
	killed := p.node(id)
	n, err := p.start(ctx, id, killed.process.ready.Peers)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.nodes = slices.Clone(p.nodes)
	p.nodes[id-1] = n
	p.mu.Unlock()
	killed.close()
	return nil
}

func profilesOf(id codec.NodeID, command Command) profile.Files {
	return command.Profiles.Of(fmt.Sprintf("node-%d", id))
}

// profileTimeout bounds the time in which a node starts or completes its files.
const profileTimeout = time.Minute

// StartProfiles implements [target.Profiled]. Nodes that an event adds or restarts write none.
func (p *processes) StartProfiles() error {
	if p.command.Profiles == (profile.Files{}) {
		return nil
	}
	p.profiled = p.all()
	return errors.Join(p.profile(false)...)
}

// StopProfiles implements [target.Profiled].
func (p *processes) StopProfiles() (names []string, err error) {
	errs := p.profile(true)
	for i, n := range p.profiled {
		if n.process.Runs() { // else it was killed, and its files are incomplete
			names, err = append(names, profilesOf(n.node, p.command).Names()...), errors.Join(err, errs[i])
		}
	}
	p.profiled = nil
	return names, err
}

// profile starts or stops the profiles of all processes at the same time.
func (p *processes) profile(stop bool) []error {
	ctx, cancel := context.WithTimeout(p.ctx, profileTimeout)
	defer cancel()
	return member.AtOnce(p.profiled, func(_ int, n *peer) error {
		_, err := n.ask(ctx, question{Ask: askProfile, Stop: stop})
		return err
	})
}
