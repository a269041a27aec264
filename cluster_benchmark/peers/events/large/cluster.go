package main

import (
	"context"
	"fmt"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/child"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// The places of two nodes in a cluster. The victim is the follower that is killed.
const (
	leader = 0
	victim = 2
)

// callTimeout only ends a run that hangs.
const callTimeout = 15 * time.Minute

// cluster drives three processes. The first error ends ctx, after which all methods return at once,
// so that a measurement reads as a list of steps.
//
// Owner: the goroutine of [run].
type cluster struct {
	ctx  context.Context
	fail context.CancelCauseFunc
	// common has the settings of the nodes that start next, and the parent of their directories.
	common       nodeConfig
	nodes        [3]process
	lastID       engine.NodeID
	acknowledged uint64
}

// process is a node, whose child and client are nil while it is down.
type process struct {
	engine.Node
	dir    string
	child  *child.Process
	client *rpc.Client
}

// ok notes an error, and reports whether the run goes on.
func (c *cluster) ok(err error) bool {
	if err != nil {
		c.fail(err)
	}
	return c.ctx.Err() == nil
}

// form fills the leader, which sends its state to the others.
func (c *cluster) form() {
	for i := range c.nodes {
		c.common.Fill = i == leader
		c.renew(i)
		c.start(i, "")
		if i != leader {
			c.call(leader, "Add", c.nodes[i].Node, nil)
		}
	}
	c.catchUp()
}

// renew gives a place a new ID, address and directory.
func (c *cluster) renew(i int) {
	address, err := loopback.Free()
	c.ok(err)
	c.lastID++
	c.nodes[i] = process{Node: engine.Node{ID: c.lastID, Address: address}, dir: filepath.Join(c.common.Dir, fmt.Sprint(c.lastID))}
}

func (c *cluster) start(i int, profile string) {
	program, err := os.Executable()
	if !c.ok(err) {
		return
	}
	p, config := &c.nodes[i], c.common
	config.Node, config.Dir = p.Node, p.dir
	config.Profile = profile
	var address string
	p.child, err = child.Start(c.ctx, fmt.Sprint("node ", p.ID), exec.Command(program, nodeCommand), config, &address)
	if c.ok(err) {
		p.client, err = rpc.Dial("tcp", address)
		c.ok(err)
	}
}

func (c *cluster) kill(i int) {
	p := &c.nodes[i]
	if p.child != nil {
		if !p.child.Runs() {
			c.ok(p.child.Stop())
		}
		_ = p.child.Process.Kill() // it fails if the process has ended
		<-p.child.Ended()
	}
	if p.client != nil {
		p.client.Close()
	}
	p.child, p.client = nil, nil
}

func (c *cluster) killAll() {
	for i := range c.nodes {
		c.kill(i)
	}
}

// reopen restarts all nodes with a SnapshotBytesPerSecond.
func (c *cluster) reopen(sendRate int) {
	c.killAll()
	c.common.SendRate = sendRate
	for i := range c.nodes {
		c.start(i, "")
	}
	c.catchUp()
	// Node 1 may have passed its leadership on while it replayed its log, and the driver asks no
	// other.
	for i := range c.nodes {
		c.do(i, "Yield")
	}
}

// call calls a method of [Node]. The reply may be nil.
func (c *cluster) call(i int, method string, argument, reply any) {
	if c.ctx.Err() != nil {
		return
	}
	p := c.nodes[i]
	ctx, cancel := context.WithTimeout(c.ctx, callTimeout)
	defer cancel()
	// Goroutine: interrupts the call; returns at once.
	defer context.AfterFunc(ctx, func() { p.client.Close() })()
	if err := p.client.Call("Node."+method, argument, reply); err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		} else if ended := p.child.Stop(); ended != nil {
			err = fmt.Errorf("%w; %w", err, ended) // its last words say more than a closed connection
		}
		c.fail(fmt.Errorf("%s on node %d: %w", method, p.ID, err))
	}
}

// do calls a method without argument and reply.
func (c *cluster) do(i int, method string) { c.call(i, method, None{}, nil) }

func (c *cluster) status(i int) (s Status) {
	if c.nodes[i].client != nil {
		c.call(i, "Status", None{}, &s)
	}
	return s
}

func (c *cluster) cpuSeconds() (sum float64) {
	for i := range c.nodes {
		sum += c.status(i).CPUSeconds
	}
	return sum
}

func (c *cluster) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-c.ctx.Done():
	}
}

// settle waits until compactions and garbage collections have ended, so that they don't slow down
// the next measurement.
func (c *cluster) settle(step time.Duration) {
	for range 50 {
		before := c.cpuSeconds()
		c.pause(step)
		if c.cpuSeconds()-before < step.Seconds()/5 {
			return
		}
	}
}

func (c *cluster) endLoad() (w Written) {
	c.call(leader, "EndLoad", None{}, &w)
	c.acknowledged += w.Writes
	return w
}

// catchUp waits for all nodes, and checks that they have applied the acknowledged writes.
func (c *cluster) catchUp() {
	for i, p := range c.nodes {
		c.do(i, "CatchUp")
		if applied := c.status(i).Writes; applied != c.acknowledged {
			c.fail(fmt.Errorf("node %d has applied %d writes, but %d were acknowledged", p.ID, applied, c.acknowledged))
		}
	}
}

// compare checks that all nodes have the same state.
func (c *cluster) compare() {
	var sums [len(c.nodes)]uint32
	for i, p := range c.nodes {
		if c.call(i, "Checksum", None{}, &sums[i]); sums[i] != sums[leader] {
			c.fail(fmt.Errorf("the state of node %d differs from the leader's", p.ID))
		}
	}
}
