package result

import (
	"fmt"
	"net"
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
	GOGC       int     `json:"gogc,omitempty"`
	// CPU is the processor time of its process in seconds, as in a [Result]; nil if it was
	// restarted or did not answer.
	CPU *float64 `json:"cpu_s,omitempty"`
	// Host is its machine's name in --hosts. The next five fields are set only with it.
	Host string `json:"host,omitempty"`
	// Stolen is the machine's CPU steal from the node's start to its end, as in a [Disturbance].
	Stolen *float64 `json:"stolen,omitempty"`
	// Others is the number of its cores that other programs kept busy in that time; nil if unknown.
	Others *float64 `json:"others_cores,omitempty"`
	// Pauses has those of its machine; nil if they could not be measured.
	Pauses *Pauses `json:"pauses,omitempty"`
	// RoundTrip, from the first host, and Sync are medians in microseconds, from just before the
	// round.
	RoundTrip float64 `json:"round_trip_us,omitempty"`
	Sync      float64 `json:"sync_us,omitempty"`
	// Library, Configuration and WALBackend are as in a [Result].
	Library       string `json:"library,omitempty"`
	Configuration string `json:"-"`
	WALBackend    string `json:"-"`
}

// Place describes the node on one line, as in [Result.Places].
func (n *Node) Place() string {
	m := &n.Machine
	if n.Host != "" { // the line is the same for all libraries
		return fmt.Sprintf("host %s: %s, %d cores%s, %s, %s; sync %.0f µs, round trip from the first host %.0f µs",
			n.Host, m.CPU, m.Cores, m.Limit(), m.Kernel, m.Filesystem, n.Sync, n.RoundTrip)
	}
	line := fmt.Sprintf("node %d at %s: %s, %d cores%s, %s, %s, %s %s", n.ID, n.Address, m.CPU, m.Cores, m.Limit(), m.Kernel, m.Filesystem, n.Build.Version, n.Build.Commit)
	if n.Library != "" {
		line += ", " + n.Library
	}
	return line
}

// IsOnLoopback reports whether the clients reached the node at an address of their own machine.
func (n *Node) IsOnLoopback() bool {
	host, _, err := net.SplitHostPort(n.Address)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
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

// IsInMemory reports whether the data directories are on no disk, so that a sync does nothing.
func (m *Machine) IsInMemory() bool { return m.Filesystem == "tmpfs" || m.Filesystem == "ramfs" }
