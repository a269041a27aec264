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

// SetRelay records the processor time that the relay took under load. The relay is part of the set-up, so it does not count
// as a disturbance.
func (r *Result) SetRelay(used time.Duration) {
	if loaded := r.Warmup + r.Duration; loaded > 0 {
		r.RelayCores = used.Seconds() / loaded
	}
	if d := r.Disturbance; d != nil && d.Others != nil {
		*d.Others = max(0, *d.Others-r.RelayCores)
	}
}
