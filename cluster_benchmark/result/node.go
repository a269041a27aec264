package result

import (
	"fmt"
	"time"
)

// Node describes a node that ran in another process than the clients.
type Node struct {
	ID int `json:"node"`
	// Address is where clients reached it.
	Address    string  `json:"address"`
	Machine    Machine `json:"machine"`
	Build      Build   `json:"build"`
	GOMAXPROCS int     `json:"gomaxprocs,omitempty"`
	// Library, Configuration and WALBackend are as in a [Result].
	Library       string `json:"library,omitempty"`
	Configuration string `json:"-"`
	WALBackend    string `json:"-"`
}

// Place describes the node on one line, as in [Result.Places].
func (n *Node) Place() string {
	m := &n.Machine
	line := fmt.Sprintf("node %d at %s: %s, %d cores, %s, %s, %s %s", n.ID, n.Address, m.CPU, m.Cores, m.Kernel, m.Filesystem, n.Build.Version, n.Build.Commit)
	if n.Library != "" {
		line += ", " + n.Library
	}
	return line
}

// SetRelay records the processor time that the relay took under load.
func (r *Result) SetRelay(used time.Duration) { r.RelayCores = r.discount(used) }

// SetSimulatedDisks records the time of a sync, and the processor time that the simulation took.
func (r *Result) SetSimulatedDisks(sync, used time.Duration) {
	r.SimulatedSync = float64(sync.Microseconds())
	r.SimulatedDiskCores = r.discount(used)
}

// discount takes processor time of the set-up out of the disturbance, and returns it in cores.
func (r *Result) discount(used time.Duration) float64 {
	cores := ratio(used.Seconds(), r.Warmup+r.Duration)
	if d := r.Disturbance; d != nil && d.Others != nil {
		*d.Others = max(0, *d.Others-cores)
	}
	return cores
}
