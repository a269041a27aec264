package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

// standIn plays the node of another library, with this engine and a log in memory.
type standIn struct {
	target.Direct
	*peers.Machine
}

func openStandIn(cfg peers.NodeConfig) (peers.Standalone, error) {
	raft, err := engine.Open(engine.Config{
		ClusterID: "stand-in", NodeID: cfg.ID, Listen: cfg.Listen, Advertise: cfg.Members[cfg.ID], Log: engine.MemoryLog(),
		Snapshot: engine.SnapshotPolicy{Bytes: -1},
	}, cfg.Machine.Machine)
	if err != nil || cfg.ID != 1 {
		return standIn{target.Direct{Raft: raft}, cfg.Machine}, err
	}
	var members []engine.Node
	for id := range codec.NodeID(len(cfg.Members)) {
		members = append(members, engine.Node{ID: id + 1, Address: cfg.Members[id+1]})
	}
	return standIn{target.Direct{Raft: raft}, cfg.Machine}, raft.Initialize(context.Background(), engine.NewMembership(members...))
}

func (s standIn) Leads() bool {
	leader, _ := s.Leader()
	return leader.ID == s.NodeID()
}

func (s standIn) Read(ctx context.Context) (codec.Index, error) {
	_, err := s.EnsureLinearizable(ctx)
	return s.Last(), err
}

func (s standIn) Running() bool                  { return true }
func (s standIn) Written() (bytes, syncs uint64) { return 0, 0 }
func (s standIn) Transfer(ctx context.Context, to codec.NodeID) error {
	return s.TransferLeadership(ctx, to)
}

// TestDelayHoldsForEveryLibraryAndPlacement: no write is faster than the round trip, wherever nodes
// and clients run.
func TestDelayHoldsForEveryLibraryAndPlacement(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary, out := withPeers(t, "etcd", "openraft"), ""
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		return runBinary(t, binary, splitArgs("peers three-zones --peer etcd,openraft --store memory --clients 4 --connections 0,4 "+
			"--delay 20ms --rounds 1 --duration 500ms --warmup 0s --out "+out)...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d, %q\n%s", code, stderr, stdout)
	}
	var got []string
	for _, r := range saved(t, out) {
		got = append(got, fmt.Sprint(r.Target, " ", r.Embedded, " ", r.Connections))
		if !r.OK() || r.Latency.P50 < 20_000 || r.Delay.String() != "20ms" || len(r.NodeDetails) != 3 || (r.Library != "") != (r.Target == "etcd") {
			t.Errorf("result is %+v with latency %+v, nodes %+v, library %q", r.Key, r.Latency, r.NodeDetails, r.Library)
		}
	}
	if want := []string{"millrace true 0", "etcd true 0", "millrace false 4", "etcd false 4"}; !slices.Equal(got, want) {
		t.Errorf("results are %q, want %q", got, want)
	}
	for _, want := range []string{"20ms between nodes", "clients in the leader's", "clients on 4 connections", "openraft: not supported: a process per node"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
}

// TestDelayInOneProcess: the relay also lies between nodes that share a process, and ceilings are
// left out.
func TestDelayInOneProcess(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary, out := theProgram(t), ""
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		return runBinary(t, binary, splitArgs("run latency --target millrace,ceiling-net --store memory --net tcp --groups 1,2 --clients 2 "+
			"--delay 20ms --rounds 1 --duration 500ms --warmup 0s --out "+out)...)
	})
	results := saved(t, out)
	if code != exitOK || len(results) != 2 || !strings.Contains(stdout, "a ceiling has no nodes") {
		t.Fatalf("exit code %d, %d results, %q\n%s", code, len(results), stderr, stdout)
	}
	for _, r := range results {
		if r.Latency.P50 < 20_000 {
			t.Errorf("%d groups: %+v, want no less than the round trip", r.Groups, r.Latency)
		}
	}
}

// TestConnectToAnotherLibrary: a node that was started by hand tells its library, machine and
// build, and serves several runs.
func TestConnectToAnotherLibrary(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary, addresses := withPeers(t, "etcd"), loopback.Addresses(t, 2)
	file := filepath.Join(t.TempDir(), "node.yaml")
	config := fmt.Sprintf("cluster: c\nnode: 1\nlibrary: etcd\nstore: memory\npeers: %s\nclients: %s\nmembers:\n  1: %[1]s\n", addresses[0], addresses[1])
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, stdout, _ := try("node", "--programs", "--config", file); code != exitOK || stdout != "etcd\n" {
		t.Errorf("programs: exit code %d, %q", code, stdout)
	}
	process := exec.Command(binary, "node", "--config", file)
	words, err := process.StdoutPipe()
	if err == nil {
		err = process.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = process.Process.Kill(), process.Wait() }()
	if line, err := bufio.NewReader(words).ReadString('\n'); !strings.Contains(line, "is ready") {
		t.Fatalf("%q, %v", line, err)
	}
	out := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		return try(splitArgs("run latency --clients 2 --connections 2 --rounds 2 --duration 300ms --warmup 0s --out " + out + " --connect " + addresses[1])...)
	})
	results := saved(t, out)
	if code != exitOK || len(results) != 2 || !strings.Contains(stdout, "node 1 at "+addresses[1]) {
		t.Fatalf("exit code %d, %d results, %q\n%s", code, len(results), stderr, stdout)
	}
	if r := results[1]; r.Target != "etcd" || r.Library != "example.org/etcd v1" || !r.OK() || r.NodeDetails[0].Machine.Cores == 0 {
		t.Errorf("result is %+v of %q, on %+v", r.Key, r.Library, r.NodeDetails)
	}
}
