package measure

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// startClients starts the load, also in the processes of other nodes if these have clients.
func (j *Job) startClients(ctx context.Context, s setting.Scenario, t target.Target) (*load.Run, error) {
	cfg := load.Config{
		Clients: s.Clients, Inflight: s.Inflight, Batch: s.Batch, Payload: s.Payload, Content: s.Content, Callbacks: s.Callbacks,
		Rate: s.Rate, Arrivals: s.Arrivals, Warmup: result.Seconds(j.Warmup), Duration: result.Seconds(j.Duration),
		ReadRatio: s.ReadRatio, Intervals: j.Intervals, Interval: j.interval(), Deadline: time.Duration(s.Deadline), Attempts: s.Attempts,
		Coarse: s.Capacity > 0, // the state machines sleep in milliseconds too
	}
	if s.Workload != "" {
		var err error
		if cfg.Commands, err = own.RegisteredCommands(); err != nil {
			return nil, err
		}
	}
	if s.WritesAnywhere() {
		cfg.Nodes = s.Nodes
	}
	if !s.ClientsApart() {
		return load.Start(cfg, t), nil
	}
	cfg.Intervals, cfg.Only = true, 1
	// Each process has its own clock, which starts when its clients are ready. They all prepare at
	// the same time, so that the measured times differ by little more than a message takes.
	started := make(chan error, 1)
	// Goroutine: starts the clients of the other nodes; awaited below.
	go func() { started <- t.(target.Embedding).StartClients(ctx, cfg) }()
	begun := load.Start(cfg, t)
	if err := <-started; err != nil {
		begun.Stop()
		return nil, fmt.Errorf("start the clients of other nodes: %w", err)
	}
	return begun, nil
}

// stopOtherClients ends the clients in the processes of other nodes, and returns their
// measurements.
func (j *Job) stopOtherClients(ctx context.Context, t target.Target) ([]load.Share, error) {
	if !j.Scenario.ClientsApart() {
		return nil, nil
	}
	return t.(target.Embedding).StopClients(ctx)
}

// measurement returns that of all clients.
func (j *Job) measurement(begun *load.Run, others []load.Share) load.Measurement {
	m := begun.Measurement()
	for _, share := range others {
		m.Add(share)
	}
	if !j.Intervals {
		for i := range m.Series {
			m.Series[i].Histogram = ""
		}
	}
	return m
}

// phase names a phase on the live line, which counts only the writes of this process.
func (j *Job) phase(name string) string {
	if j.Scenario.ClientsApart() {
		return j.Label() + "  node 1's clients  " + name
	}
	return j.Label() + "  " + name
}
