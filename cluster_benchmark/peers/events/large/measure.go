package main

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

const (
	clients = 256
	// backlogClients write what a rebooting node misses. That is not measured, and larger batches
	// finish it sooner.
	backlogClients = 2048
	fastSendRate   = 300_000_000
)

type figures map[string]float64

// measurement is a line of the output.
type measurement struct {
	Row         string              `json:"row"`
	Name        string              `json:"name"`
	Round       int                 `json:"round"`
	Figures     figures             `json:"figures"`
	Disturbance *result.Disturbance `json:"disturbance"`
}

// row is a cluster with a kind of writes.
type row struct {
	name string
	*cluster
	op byte
	options
	out *json.Encoder
}

// profileFile returns "" unless profiles are wanted.
func (r row) profileFile(name string, round int, role string) string {
	if r.profiles == "" {
		return ""
	}
	return filepath.Join(r.profiles, fmt.Sprintf("%s.%s.%d.%s.prof", r.name, name, round, role))
}

// measure runs steps on a cluster at rest, and prints their figures.
func (r row) measure(name string, round int, steps func() figures) {
	r.settle(r.duration / 25)
	r.call(leader, "Profile", r.profileFile(name, round, "leader"), nil)
	used, before := r.cpuSeconds(), result.ReadMachineTime(0)
	m := measurement{Row: r.name, Name: name, Round: round, Figures: steps()}
	m.Disturbance = result.ReadMachineTime(0).Since(before, r.cpuSeconds()-used, runtime.NumCPU())
	r.call(leader, "Profile", "", nil)
	r.call(victim, "Profile", "", nil)
	if r.ctx.Err() == nil {
		r.ok(r.out.Encode(m))
	}
	r.settle(r.duration / 25)
}

func (r row) rate(round int) {
	r.measure("rate", round, func() figures {
		began := time.Now()
		r.call(leader, "StartLoad", Load{Op: r.op, Clients: clients}, nil)
		r.pause(r.duration)
		written := r.endLoad()
		r.catchUp()
		return figures{"put_per_s": math.Round(float64(written.Writes) / time.Since(began).Seconds())}
	})
}

// event measures steps beside steady writes. Clients without pauses would leave a node that shares
// their cores no capacity to catch up.
func (r row) event(name string, steps func()) {
	r.measure(name, 1, func() figures {
		installed := r.status(victim).Installed
		// Each client writes eight times a second, so the load also ends that soon.
		r.call(leader, "StartLoad", Load{Op: r.op, Clients: 1 + r.steady/8, Interval: time.Second / time.Duration(r.steady)}, nil)
		// The default limits of snapshots apply only once writes have been waiting.
		r.pause(r.duration / 10)
		began := time.Now()
		steps()
		took := time.Since(began)
		written := r.endLoad()
		r.catchUp()
		return figures{
			"took": float64(took.Microseconds()), "longest": float64(written.Longest.Microseconds()),
			"snapshots": float64(r.status(victim).Installed - installed),
		}
	})
}

func (r row) snapshot() { r.event("snapshot", func() { r.do(leader, "Snapshot") }) }

func (r row) restart() {
	r.do(victim, "Snapshot")
	r.kill(victim)
	r.bringBack("restart")
}

func (r row) reboot() {
	// Otherwise the follower would also apply again what it had lost of an earlier measurement.
	r.do(victim, "Snapshot")
	r.kill(victim)
	r.call(leader, "StartLoad", Load{Op: r.op, Clients: backlogClients, Writes: r.missed}, nil)
	r.endLoad()
	r.do(leader, "Snapshot")
	r.bringBack("reboot")
}

func (r row) bringBack(name string) {
	r.event(name, func() {
		r.start(victim, r.profileFile(name, 1, "follower"))
		r.do(victim, "CatchUp")
	})
}

func (r row) replace(name string) {
	r.kill(victim)
	r.call(leader, "Remove", r.nodes[victim].ID, nil)
	r.ok(os.RemoveAll(r.nodes[victim].dir))
	r.renew(victim)
	// A leader on pebble must not reuse the snapshot that it wrote for an earlier node.
	r.do(leader, "Snapshot")
	r.do(leader, "Purge")
	r.event(name, func() {
		r.start(victim, r.profileFile(name, 1, "follower"))
		r.call(leader, "Add", r.nodes[victim].Node, nil)
		r.do(victim, "CatchUp")
	})
}
