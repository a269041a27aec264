//go:build cargo

package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/child"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/node"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// nodeProcesses tests a program as a node behind the suite's front end.
func (p program) nodeProcesses(t *testing.T) {
	all := map[string]func(*testing.T){
		"forms": p.remoteForms, "several runs": p.servesSeveralRuns, "one run at a time": p.servesOneRun,
		"broken links": p.dialsAgain, "lost leader": p.losesLeader, "restart": p.refusesRestart,
		"bad client": p.dropsBadClient, "refused": p.refusesConfigurations,
	}
	for name, test := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func (p program) nodeCommand() node.Command {
	return node.Command{Path: p.Path, Args: []string{node.ChildCommand}}
}

type opener = func(context.Context, setting.Scenario, target.Site) (target.Target, error)

// measureRemote measures with the suite's own clients and safety check.
func (p program) measureRemote(t *testing.T, open opener, change func(s *setting.Scenario)) *result.Result {
	t.Helper()
	for duration := 0.3; ; duration *= 4 { // an unoptimized build on a busy machine needs longer for one write
		q := p.request(t, func(s *setting.Scenario) { s.Net, s.Processes = setting.NetTCP, true; change(s) })
		q.Warmup, q.Duration = 0, duration
		job := measure.Job{Request: q, Target: measure.Target{Open: open}, Progress: &measure.Progress{}}
		one, err := job.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if tooShort(one) && duration < 30 {
			continue
		}
		if s := one.Safety; s == nil || !s.OK || s.Acknowledged < one.Ops || len(s.Applied) != q.Scenario.Nodes {
			t.Errorf("safety is %+v", s)
		}
		return one
	}
}

func (p program) remoteForms(t *testing.T) {
	open := func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
		return node.OpenProcesses(ctx, s, site, p.nodeCommand())
	}
	for name, change := range map[string]func(s *setting.Scenario){
		"durable":                 files,
		"empty puts in batches":   func(s *setting.Scenario) { s.Payload, s.Batch, s.Clients = 0, 32, 4 },
		"large puts":              func(s *setting.Scenario) { s.Payload, s.Clients = 2<<20, 2 },
		"a connection per client": func(s *setting.Scenario) { s.Clients, s.Connections, s.Inflight = 200, 200, 2 },
		"one node":                func(s *setting.Scenario) { s.Nodes = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			one := p.measureRemote(t, open, change)
			if !strings.HasPrefix(one.Library, p.library) || one.Configuration == "" || one.EntriesPerFrame < 1 {
				t.Errorf("result is %+v", one)
			}
			durable := one.Store == setting.StoreWAL
			if durable != (one.WALSyncs > 0) || durable != (one.WALBytes > 0) || durable != (one.WALBackend == "segments") {
				t.Errorf("%d bytes and %d syncs of the log %q", one.WALBytes, one.WALSyncs, one.WALBackend)
			}
			if len(one.NodeDetails) != one.Nodes || one.NodeDetails[0].Machine.Kind() != result.ThisMachine("").Kind() {
				t.Errorf("nodes are %+v", one.NodeDetails)
			}
		})
	}
}

// byHand is a cluster of three nodes that a test starts itself.
type byHand struct {
	program
	site      target.Site
	processes [3]*child.Process
	clients   [3]string
}

// startByHand starts the nodes, each before the next one listens.
func (p program) startByHand(t *testing.T, links []target.Link) *byHand {
	c := &byHand{program: p, site: target.Site{Links: links}}
	for i := range c.processes {
		c.start(t, i)
	}
	return c
}

func (c *byHand) config(i int) node.Config {
	return node.Config{
		Cluster: "test", Node: codec.NodeID(i + 1), Library: c.name, Peers: c.site.Links[i].Listen, Clients: "localhost:0",
		Store: setting.StoreMemory, Members: c.site.Members(len(c.processes)),
	}
}

func (c *byHand) start(t *testing.T, i int) {
	t.Helper()
	process, ready, err := c.nodeCommand().Start(t.Context(), c.config(i))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Stop() }) // some tests make it fail
	if ready.Peers != c.site.Links[i].Listen {
		t.Errorf("node %d listens for peers at %s, want %s", i+1, ready.Peers, c.site.Links[i].Listen)
	}
	c.processes[i], c.clients[i] = process, ready.Clients
}

func (c *byHand) connect(ctx context.Context, s setting.Scenario, _ target.Site) (target.Target, error) {
	return node.Connect(ctx, s, c.clients[:], "")
}

// begin starts a run without load.
func (c *byHand) begin(t *testing.T) target.Target {
	t.Helper()
	run, err := c.connect(t.Context(), setting.Scenario{Clients: 1}, target.Site{})
	if err != nil {
		t.Fatal(err)
	}
	return run
}

// await repeats a step until it succeeds.
func await(t *testing.T, step func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := target.Await(ctx, func() error { return step(ctx) }); err != nil {
		t.Fatal(err)
	}
}

// write has one empty write applied on all nodes, or with settle false on the leader.
func write(t *testing.T, run target.Target, settle bool) {
	t.Helper()
	await(t, func(ctx context.Context) error {
		leader, err := run.Proposer()
		if err == nil {
			_, err = leader.Propose(ctx, nil)
		}
		if err == nil && settle {
			err = run.Settle(ctx)
		}
		return err
	})
}

// leader returns the place of the node that leads.
func (c *byHand) leader(t *testing.T) (place int) {
	t.Helper()
	await(t, func(ctx context.Context) error {
		place = slices.IndexFunc(c.clients[:], func(address string) bool {
			client, err := member.Dial(ctx, address, member.Options{})
			if err != nil {
				return false
			}
			defer client.Close()
			s, err := client.Status(ctx)
			return err == nil && s.Role == engine.RoleLeader && s.Leader == s.Node && s.Term > 0
		})
		if place < 0 {
			return target.ErrNoLeader
		}
		return nil
	})
	return place
}

func (p program) servesSeveralRuns(t *testing.T) {
	c := p.startByHand(t, freeLinks(t, 3))
	p.measureRemote(t, c.connect, func(s *setting.Scenario) { s.Payload = 0 })
	// The state of so many clients is sent in several pieces.
	run, err := c.connect(t.Context(), setting.Scenario{Clients: 400_000, Payload: 16}, target.Site{})
	if err == nil {
		err = errors.Join(run.Settle(t.Context()), run.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	p.measureRemote(t, c.connect, func(s *setting.Scenario) { s.Rate, s.Arrivals = 500, "poisson" })
	for _, process := range c.processes {
		if err := process.Stop(); err != nil {
			t.Error(err)
		}
	}
}

func (p program) servesOneRun(t *testing.T) {
	c := p.startByHand(t, freeLinks(t, 3))
	first := c.begin(t)
	_, err := c.connect(t.Context(), setting.Scenario{Clients: 1}, target.Site{})
	if !errors.Is(err, engine.ErrBusy) || !strings.Contains(err.Error(), "is in use by another run, from 127.") {
		t.Errorf("a second run: %v", err)
	}
	write(t, first, true)
	if counted := first.Counters(); counted.Entries < 2 || counted.CPU <= 0 || counted.PeakRSS == 0 {
		t.Errorf("counters are %+v", counted)
	}
	if err := first.Close(); err != nil {
		t.Error(err)
	}
}

// dialsAgain ends all connections between the nodes while the leader has a write.
func (p program) dialsAgain(t *testing.T) {
	links := relayedLinks(t, 3)
	between := openRelay(t, links, time.Millisecond)
	c := p.startByHand(t, links)
	run := c.begin(t)
	write(t, run, true)
	leader, err := run.Proposer()
	if err = errors.Join(err, between.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := leader.Propose(t.Context(), nil); !errors.As(err, new(*member.Error)) {
		t.Errorf("a write without a quorum: %v, want the node's error", err)
	}
	if _, err := leader.Propose(t.Context(), nil); !errors.As(err, new(*engine.NotLeaderError)) {
		t.Errorf("a write after the leader has stepped down: %v", err)
	}
	openRelay(t, links, time.Millisecond)
	write(t, run, true)
	if err := run.Close(); err != nil {
		t.Error(err)
	}
}

func (p program) losesLeader(t *testing.T) {
	c := p.startByHand(t, freeLinks(t, 3))
	run := c.begin(t)
	leader := c.leader(t)
	if err := c.processes[leader].Stop(); err != nil {
		t.Fatal(err)
	}
	write(t, run, false)
	if err := run.Close(); err == nil || !strings.HasPrefix(err.Error(), fmt.Sprintf("node %d does not say", leader+1)) {
		t.Errorf("closing without node %d: %v", leader+1, err)
	}
}

// refusesRestart starts a node again, without the log that its peers know.
func (p program) refusesRestart(t *testing.T) {
	c := p.startByHand(t, freeLinks(t, 3))
	run := c.begin(t)
	write(t, run, true)
	write(t, run, true) // its messages tell the followers that every node has the first write
	if err := errors.Join(run.Close(), c.processes[2].Stop()); err != nil {
		t.Fatal(err)
	}
	c.start(t, 2)
	if err := c.processes[2].Err(); err == nil || !strings.Contains(c.processes[2].Reason(), "can't rejoin after a restart") {
		t.Errorf("%v: %s", err, c.processes[2].Reason())
	}
}

// dropsBadClient breaks the protocol beside a run, which must not notice.
func (p program) dropsBadClient(t *testing.T) {
	c := p.startByHand(t, freeLinks(t, 3))
	run := c.begin(t)
	request := func(kind member.Kind, body string) []byte {
		return member.Message{Number: 1, Kind: kind, Body: []byte(body)}.Append([]byte{1})
	}
	for name, sent := range map[string][]byte{
		"another version": {2}, "a short message": {1, 1, 0, 0, 0, 0}, "a huge message": {1, 0, 0, 0, 0x7f},
		"an unknown kind": request(99, ""), "a question without JSON": request(64, "about"), "writes without a claim": request(65, ""),
	} {
		conn, err := net.Dial("tcp", c.clients[0])
		if err != nil {
			t.Fatal(err)
		}
		_, err = conn.Write(sent)
		err = errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute)))
		got, readErr := io.ReadAll(conn)
		if err = errors.Join(err, readErr, conn.Close()); err != nil || len(got) != 1 {
			t.Errorf("%s: %v after %q, want the version and the end of the connection", name, err, got)
		}
	}
	write(t, run, true)
	if err := run.Close(); err != nil {
		t.Error(err)
	}
}

func (p program) refusesConfigurations(t *testing.T) {
	c := byHand{program: p, site: target.Site{Links: freeLinks(t, 3)}}
	for want, change := range map[string]func(cfg *node.Config){
		"not supported: certificate": func(cfg *node.Config) { cfg.Certificate = "node.pem" },
		"not supported: event":       func(cfg *node.Config) { cfg.Event = setting.EventSnapshot },
		"not supported: profiles":    func(cfg *node.Config) { cfg.Profiles.CPU = "cpu.prof" },
		"not supported: http":        func(cfg *node.Config) { cfg.HTTP = "127.0.0.1:0" },
		"listen on":                  func(cfg *node.Config) { cfg.Clients = cfg.Peers },
		"dir . is not empty":         func(cfg *node.Config) { cfg.Store, cfg.Dir = setting.StoreWAL, "." },
	} {
		cfg := c.config(0)
		change(&cfg)
		line, err := json.Marshal(cfg)
		if err != nil {
			t.Fatal(err)
		}
		command := exec.Command(p.Path, node.ChildCommand)
		command.Stdin = strings.NewReader(string(line) + "\n")
		wantRefusal(t, command, p.name+": "+want)
	}
}
