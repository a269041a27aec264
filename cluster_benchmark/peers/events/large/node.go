package main

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"net/rpc"
	"os"
	"path/filepath"
	"runtime/pprof"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/child"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/pebblestate"
)

const leaderID = 1

// nodeConfig is what a node's process gets at its start.
type nodeConfig struct {
	engine.Node
	Dir    string
	OnDisk bool
	Keys   int
	// Fill makes the node import a state, as the first of its cluster.
	Fill     bool
	SendRate int
	// Profile is the file for a CPU profile that includes the start, or "".
	Profile string
}

// Node has the methods that the driver calls by net/rpc.
//
// Owner: the driver, which makes one call at a time.
type Node struct {
	raft    *engine.Raft
	state   state
	keys    int
	endLoad func() (Written, error)
	profile *os.File
}

// None stands for no argument or no result.
type None struct{}

// openNode answers with the address for the driver's calls. After an error the process ends, which
// releases everything.
func openNode(c nodeConfig) (none child.Service, err error) {
	n := &Node{state: new(tree), keys: c.Keys}
	if err := n.Profile(c.Profile, nil); err != nil {
		return none, err
	}
	if c.OnDisk {
		store, err := pebblestate.Open(filepath.Join(c.Dir, "state"), nil)
		if err != nil {
			return none, err
		}
		n.state = database{store}
	}
	cfg := engine.Config{
		ClusterID: "large", NodeID: c.ID, Dir: filepath.Join(c.Dir, "raft"), Listen: c.Address,
		SnapshotBytesPerSecond: c.SendRate, Switches: engine.Switches{NoElections: c.ID != leaderID},
		Logger: slog.New(slog.DiscardHandler),
	}
	if c.Fill {
		r, w := io.Pipe()
		// Goroutine: generates the state; ends when that has been read.
		go func() { w.CloseWithError(n.state.generate(w, c.Keys)) }()
		if err := engine.ImportState(cfg, n.state, r, 1, c.Address); err != nil {
			return none, err
		}
	}
	if n.raft, err = engine.Open(cfg, n.state); err != nil {
		return none, err
	}
	server := rpc.NewServer()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, server.Register(n)); err != nil {
		return none, err
	}
	// Goroutine: serves the driver, and nobody after it; ends with the process.
	go func() {
		conn, err := listener.Accept()
		if listener.Close(); err == nil {
			server.ServeConn(conn)
		}
	}()
	return child.Service{
		Answer: listener.Addr().String(), Ended: n.raft.Done(),
		Close: func() error { return errors.Join(n.raft.Err(), n.raft.Close(), n.state.Close()) },
	}, nil
}

// Profile completes the current CPU profile, and begins another unless file is "".
func (n *Node) Profile(file string, _ *None) (err error) {
	if n.profile != nil {
		pprof.StopCPUProfile()
		err = n.profile.Close()
		n.profile = nil
	}
	if err != nil || file == "" {
		return err
	}
	if n.profile, err = os.Create(file); err != nil {
		return err
	}
	return pprof.StartCPUProfile(n.profile)
}

// StartLoad starts clients in this process.
func (n *Node) StartLoad(load Load, _ *None) error {
	n.endLoad = startLoad(n.raft, n.keys, load)
	return nil
}

// EndLoad ends them; see [startLoad].
func (n *Node) EndLoad(_ None, written *Written) (err error) {
	*written, err = n.endLoad()
	return err
}

// CatchUp returns once the node answers a linearizable read promptly. A single slow read would
// leave out the writes that came meanwhile.
func (n *Node) CatchUp(None, *None) error {
	for {
		began := time.Now()
		err := retry(func(ctx context.Context) error {
			_, err := n.raft.EnsureLinearizable(ctx)
			return err
		})
		if err != nil || time.Since(began) < 250*time.Millisecond {
			return err
		}
	}
}

// Yield makes node 1 the leader again, if this node leads.
func (n *Node) Yield(None, *None) error {
	return retry(func(ctx context.Context) error {
		if now, _ := n.raft.Leader(); now.ID == leaderID || now.ID != n.raft.NodeID() {
			return nil
		}
		return n.raft.TransferLeadership(ctx, leaderID)
	})
}

// Snapshot takes a snapshot.
func (n *Node) Snapshot(None, *None) error {
	return retry(func(ctx context.Context) error {
		_, err := n.raft.Trigger().Snapshot(ctx)
		return err
	})
}

// Purge removes the log up to the newest snapshot.
func (n *Node) Purge(None, *None) error {
	return n.raft.Trigger().Purge(context.Background(), n.raft.Metrics().Snapshot.Index)
}

// Add adds a voter.
func (n *Node) Add(voter engine.Node, _ *None) error { return n.change(engine.AddVoter(voter)) }

// Remove removes a member.
func (n *Node) Remove(id engine.NodeID, _ *None) error { return n.change(engine.Remove(id)) }

func (n *Node) change(change engine.Change) error {
	return retry(func(ctx context.Context) error {
		_, err := n.raft.ChangeMembership(ctx, change)
		return err
	})
}

// Status has the writes in a node's state, and the counters of its process.
type Status struct {
	Writes, Installed uint64
	CPUSeconds        float64
}

// Status reports them.
func (n *Node) Status(_ None, status *Status) error {
	writes, unread := n.state.count()
	usage, err := result.ReadUsage()
	*status = Status{writes, n.raft.Metrics().Snapshots.Installed, usage.CPU}
	return errors.Join(unread, err)
}

// Checksum sums all keys and values.
func (n *Node) Checksum(_ None, sum *uint32) error {
	h := crc32.NewIEEE()
	err := n.state.dump(h)
	*sum = h.Sum32()
	return err
}
