package hosts

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// load is the use of a host's cores between two readings.
type load struct {
	// Seconds is the time between the readings; 0 if the system does not report the rest.
	Seconds float64
	// Busy is the processor time of all programs in seconds, and Own that of the run's processes.
	Busy, Own float64
	// Stolen is as in a [result.Disturbance].
	Stolen float64
}

// reading has the processor times of a host up to a moment.
type reading struct {
	at      time.Time
	machine *result.MachineTime
	own     time.Duration
}

// load returns the load since the last call.
func (a *agent) load() load {
	// The time of a process counts as the agent's only once it has ended.
	a.using.Lock()
	defer a.using.Unlock()
	own, known := ownTime()
	before, now := a.last, reading{time.Now(), result.ReadMachineTime(0), own}
	a.last = now
	all := now.machine.Since(before.machine, 0, runtime.NumCPU())
	if all == nil || !known {
		return load{}
	}
	seconds := now.at.Sub(before.at).Seconds()
	return load{Seconds: seconds, Busy: *all.Others * seconds, Own: (now.own - before.own).Seconds(), Stolen: all.Stolen}
}

// coresID is the same for hosts that share a kernel and its cores, as containers may. It is empty
// if unknown.
func coresID() []byte {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil { // only Linux has it
		return nil
	}
	return fmt.Append(boot, result.OwnCores())
}

// others returns the cores that other programs kept busy on a host, given the replies of all to
// opLoad; nil if unknown. Hosts that share their cores see each other's nodes, which are no such
// programs.
func (c *Cluster) others(at int, replies []reply) *float64 {
	here := replies[at].Load
	if here.Seconds == 0 {
		return nil
	}
	busy := here.Busy
	for i, h := range c.hosts {
		if i == at || (h.coresID != "" && h.coresID == c.hosts[at].coresID) {
			busy -= replies[i].Load.Own
		}
	}
	return new(max(0, busy) / here.Seconds)
}
