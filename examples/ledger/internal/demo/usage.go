package demo

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// usage has the peaks of each minute.
type usage []peaks

// peaks are in MiB, by node.
type peaks struct{ memory, disk [3]int64 }

func (p *peaks) raise(node int, memory, disk int64) {
	p.memory[node], p.disk[node] = max(p.memory[node], memory), max(p.disk[node], disk)
}

func (u *usage) sample(c Cluster, at time.Duration) {
	for len(*u) <= int(at/time.Minute) {
		*u = append(*u, peaks{})
	}
	for i, n := range c {
		(*u)[len(*u)-1].raise(i, peakMemory(n.pid.Load())>>20, diskBytes(n.dir)>>20)
	}
}

func (u usage) print() {
	var all peaks
	fmt.Println("peak MiB by node   memory              disk")
	for minute, p := range u {
		fmt.Printf("  minute %-6d    %4d    %4d\n", minute+1, p.memory, p.disk)
		for i := range p.memory {
			all.raise(i, p.memory[i], p.disk[i])
		}
	}
	fmt.Printf("  whole run        %4d    %4d\n", all.memory, all.disk)
	if peakMemory(int64(os.Getpid())) == 0 {
		fmt.Println("skipped, since this system has no /proc: memory")
	}
}

// peakMemory returns the most resident bytes of a process since the last call, or 0 if it is gone
// or the system is not Linux.
func peakMemory(pid int64) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	if _, err := fmt.Sscan(rest, &kib); err == nil {
		os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0) // resets the peak; see proc(5)
	}
	return kib << 10
}

// diskBytes ignores errors, since the node renames and deletes files meanwhile.
func diskBytes(dir string) (bytes int64) {
	filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
