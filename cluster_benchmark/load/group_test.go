package load

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/safety"
)

// groupServers is a [GroupSource] with one readable server for each group.
type groupServers []*library

// Proposer panics, since each client must use the source of its own group.
func (g groupServers) Proposer() (Proposer, error) { panic("a client did not choose a group") }

// GroupSources implements [GroupSource].
func (g groupServers) GroupSources() []Source {
	var all []Source
	for _, server := range g {
		all = append(all, server)
	}
	return all
}

// Client i writes to and reads from group i modulo the number of groups. A read from a group with
// few writes must not count as stale because another group has more.
func TestClientsKeepToTheirGroups(t *testing.T) {
	for _, readRatio := range []float64{0, 0.5} {
		synctest.Test(t, func(t *testing.T) {
			const clients, groups, payload = 5, 3, 16
			var source groupServers
			var replicas []*safety.Machine
			for i := range groups {
				// The groups differ in speed, and so in their number of writes.
				latency := time.Duration(i+1) * 10 * time.Millisecond
				server := &library{server: newServer(clients, payload, always(latency))}
				server.machine = safety.NewGroupMachine(clients, payload, i, groups)
				source = append(source, server)
				replicas = append(replicas, server.machine)
			}
			run := Start(Config{
				Clients: clients, Inflight: 1, Batch: 1, Payload: payload,
				ReadRatio: readRatio, Duration: 3 * time.Second,
			}, source)
			<-run.Over()
			if !run.Drain(context.Background()) {
				t.Fatalf("read ratio %v: clients still wait for answers after the run", readRatio)
			}
			measured := run.Measurement()
			if verdict := safety.Check(measured.Books, replicas, nil); !verdict.OK {
				t.Errorf("read ratio %v: the safety check failed: violations %q, unproven %q",
					readRatio, verdict.Reasons, verdict.Unproven)
			}
			if measured.Ops == 0 {
				t.Errorf("read ratio %v: no operation was measured, want some", readRatio)
			}
			if readRatio > 0 && (measured.Reads.Ops == 0 || measured.Reads.Stale > 0) {
				t.Errorf("read ratio %v: %d reads, of which %d were stale; want some, and none stale",
					readRatio, measured.Reads.Ops, measured.Reads.Stale)
			}
			for i, server := range source {
				if server.puts == 0 {
					t.Errorf("read ratio %v: group %d got no writes, want some", readRatio, i+1)
				}
			}
		})
	}
}
