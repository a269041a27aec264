//go:build unix

package node

import (
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/testenv"
)

// TestLeaderThatVanishes: one that stands still keeps its connections open and says nothing.
// Clients go on with its successor as soon as there is one, and what the old one was given last is
// lost or not, but never wrong.
func TestLeaderThatVanishes(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	s := scenario(3, 8, 32, setting.StoreMemory)
	p := openProcesses(t, s)
	r := startPacedLoad(t, p, s)
	r.more()
	var old *stream
	await(t, "somebody leads", func() bool {
		old = p.routes[0].current.Load()
		return old != nil
	})
	still := p.node(old.node).process.Process
	if err := still.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await(t, "another node leads", func() bool {
		now := p.routes[0].current.Load()
		return now != nil && now.node != old.node
	})
	r.more()
	if err := still.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	v, _, err := r.finish()
	proven(t, v, err)
}

// TestNodeThatStandsStillAtTheEnd is waited for: that it says nothing for a while does not leave
// the run unproven.
func TestNodeThatStandsStillAtTheEnd(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	s := scenario(3, 8, 32, setting.StoreMemory)
	p := openProcesses(t, s)
	r := startPacedLoad(t, p, s)
	r.more()
	follower := p.node(1)
	if leader := p.routes[0].current.Load(); leader != nil && leader.node == follower.node {
		follower = p.node(2)
	}
	if err := follower.process.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(lookTimeout*3/2, func() { _ = follower.process.Process.Signal(syscall.SIGCONT) }) // finish says if it did not help
	v, _, err := r.finish()
	proven(t, v, err)
}
