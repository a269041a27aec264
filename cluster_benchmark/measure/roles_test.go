package measure

import (
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/target"
)

func TestCPUByRole(t *testing.T) {
	type times = []target.NodeTime
	follows := func(pid int, cpu float64) target.NodeTime { return target.NodeTime{Process: pid, CPU: cpu} }
	leads := func(pid int, cpu float64) target.NodeTime {
		return target.NodeTime{Process: pid, CPU: cpu, Leads: true}
	}
	begin := times{follows(1, 10), leads(2, 20), follows(3, 30)}
	for name, c := range map[string]struct {
		before, after    times
		leader, follower float64
	}{
		"steady":           {begin, times{follows(1, 11), leads(2, 27), follows(3, 33)}, 7, 2},
		"a single node":    {times{leads(1, 1)}, times{leads(1, 4)}, 3, 0},
		"another leader":   {begin, times{leads(1, 11), follows(2, 27), follows(3, 33)}, 0, 0},
		"a restarted node": {begin, times{follows(4, 1), leads(2, 27), follows(3, 33)}, 0, 0},
		"a silent node":    {begin, nil, 0, 0},
		"spread leaders":   {times{follows(1, 1), follows(2, 1)}, times{follows(1, 2), follows(2, 2)}, 0, 0},
	} {
		if leader, follower := cpuByRole(c.before, c.after); leader != c.leader || follower != c.follower {
			t.Errorf("%s: %v and %v, want %v and %v", name, leader, follower, c.leader, c.follower)
		}
	}
}
