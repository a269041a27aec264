package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
)

// Options configure a testbed.
type Options struct {
	Nodes     int
	Dir       string // parent directory for the data; leftovers of killed runs are removed first
	DiskBytes int64  // size of each node's disk; space is allocated on demand
	Plain     bool   // use plain directories even if loop devices are available
}

// Testbed runs nodes. Its methods may be called concurrently; those for one node wait for each
// other.
type Testbed struct {
	missing error
	dir     *cleanup.Dir
	network *network
	nodes   []*node // by number; 0 is the driver's, which has neither a disk nor a process

	mu        sync.Mutex // guards processes, since several nodes may start at once
	processes []*process // every process started so far
}

// node has the directory, disk and process of a node.
type node struct {
	number int
	dir    string // data directory
	output cleanup.Output

	// mu guards the fields below. It is held during a fault of the node, so that no other one
	// starts half-way.
	mu      sync.Mutex
	process *process
	disk    disk // nil for a directory
	off     bool // the node has no power
	ran     bool // its process was running when the power was cut
	damaged bool // its files were corrupted by Flip or replaced by Restore
}

// disk is a disk that supports faults.
type disk interface {
	ready() error // makes it usable for a new process
	flush() error // syncs all that was written
	fill() error
	free() error
	freeze() error
	hangs() bool // it is frozen
	thaw() error
	fail() error
	mend() error
	cut() error
	restore() (took bool, err error) // powers on; took reports whether unsynced data was lost
	close() error
}

// complaints are the error texts that are counted in a node's output, indexed by full and failed.
var complaints = []string{syscall.ENOSPC.Error(), syscall.EIO.Error()}

const full, failed = 0, 1

// New creates a testbed. Always close it.
func New(o Options) (*Testbed, error) {
	_, _ = cleanup.Sweep(o.Dir) // best effort: the next run tries again
	dir, err := cleanup.MakeDir(o.Dir)
	if err != nil {
		return nil, err
	}
	b := &Testbed{missing: errPlain, dir: dir}
	if !o.Plain {
		b.missing = tryDisks()
	}
	for number := range o.Nodes + 1 {
		n := &node{number: number, dir: filepath.Join(b.Folder(), fmt.Sprint("node-", number), "data"), output: cleanup.Output{Count: complaints}}
		if b.nodes = append(b.nodes, n); number == 0 {
			continue
		}
		if b.missing == nil {
			n.disk, err = newDisk(filepath.Dir(n.dir), o.DiskBytes)
		}
		if err == nil {
			err = os.MkdirAll(n.dir, 0o700)
		}
		if err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if b.network, err = newNetwork(o.Nodes + 1); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// Missing returns the reason why disk faults and power losses are unavailable, or nil if they work.
func (b *Testbed) Missing() error { return b.missing }

// Folder returns a directory that every node can read, on no node's disk. It is removed with the
// testbed.
func (b *Testbed) Folder() string { return b.dir.Data() }

// Dir returns a node's data directory.
func (b *Testbed) Dir(node int) string { return b.nodes[node].dir }

// Close ends all processes and removes everything that the testbed has created, including the
// nodes' data.
func (b *Testbed) Close() error {
	var errs []error
	for _, n := range b.nodes {
		n.mu.Lock()
		if n.disk != nil {
			errs = append(errs, n.disk.thaw())
		}
		n.kill()
		if n.disk != nil {
			errs = append(errs, n.disk.close())
		}
		n.mu.Unlock()
	}
	if b.network != nil {
		b.network.close()
	}
	return errors.Join(append(errs, b.dir.Remove())...)
}
