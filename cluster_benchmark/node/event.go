package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// Play implements [target.Eventful].
func (p *processes) Play(ctx context.Context, duration time.Duration) ([]result.Event, error) {
	return target.Play(ctx, duration, p.scenario, p)
}

// Leading implements [target.Cast].
func (p *processes) Leading(ctx context.Context) (codec.NodeID, error) {
	return p.routes[0].leader(ctx)
}

// Act implements [target.Cast]: the node's process performs the step.
func (p *processes) Act(ctx context.Context, id codec.NodeID, act target.Act) (target.Standing, error) {
	return askFor[target.Standing](ctx, p.node(id), question{Ask: askAct, Act: &act})
}

// Join implements [target.Cast].
func (p *processes) Join(ctx context.Context, leader, id codec.NodeID) error {
	n, err := p.start(ctx, id)
	if err != nil {
		return err
	}
	if _, err := p.Act(ctx, leader, target.Act{Do: target.ActAdmit, Node: id, Address: p.site.Links[id-1].Address}); err != nil {
		return errors.Join(err, n.process.Stop())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nodes = append(slices.Clip(p.nodes), n)
	return nil
}

// Kill implements [target.Cast] with SIGKILL.
func (p *processes) Kill(id codec.NodeID) (time.Time, error) {
	n := p.node(id)
	// Read the counters before they are lost. If that fails, the last known values are used.
	_ = p.count(int(id-1), n)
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
	n, err := p.start(ctx, id)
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
