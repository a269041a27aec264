package hosts

import (
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/meter"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestPausesFollowEachHostsClock(t *testing.T) {
	began := time.Unix(1e9, 0)
	recorded := func(ahead, pauseAt time.Duration) reply {
		trace := &meter.Trace{Began: began.Add(ahead), Length: time.Minute, Slept: true, Late: []meter.Span{{From: pauseAt, To: pauseAt + time.Second}}}
		return reply{Now: trace.Began.Add(trace.Length), Trace: trace}
	}
	for _, ahead := range []time.Duration{0, time.Hour, -3 * time.Second} {
		c := Cluster{hosts: []*host{{}, {}, {}}}
		one := &result.Result{Started: began, Warmup: 1, Duration: 5, NodeDetails: make([]result.Node, 3)}
		replies := []reply{recorded(ahead, 2*time.Second), recorded(0, 3*time.Second), {}}
		c.addPauses(one, []*host{c.hosts[1], c.hosts[0], c.hosts[2]}, traces{replies, time.Millisecond})
		for node, at := range []float64{2, 1} {
			if p := one.NodeDetails[node].Pauses; p == nil || p.Count != 1 || p.List[0].At != at {
				t.Errorf("%v ahead: node %d has %+v, want a pause at %g s", ahead, node+1, p, at)
			}
		}
		if one.NodeDetails[2].Pauses != nil {
			t.Error("a host without a meter has pauses")
		}
	}
}
