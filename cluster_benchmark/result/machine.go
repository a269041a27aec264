package result

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"

	"github.com/shirou/gopsutil/v4/common"
	"github.com/shirou/gopsutil/v4/cpu"
	"github.com/shirou/gopsutil/v4/disk"
	"github.com/shirou/gopsutil/v4/host"
	"github.com/shirou/gopsutil/v4/mem"
	"github.com/shirou/gopsutil/v4/process"

	"github.com/millrace/millrace/cluster_benchmark/cgroup"
)

// Machine describes the machine that ran the measurement. Values that the system does not report
// are "unknown" or 0.
type Machine struct {
	OS         string `json:"os"`   // GOOS: linux
	Arch       string `json:"arch"` // GOARCH: amd64
	CPU        string `json:"cpu"`
	Cores      int    `json:"cores"`
	Memory     uint64 `json:"memory_bytes"`
	Kernel     string `json:"kernel"`
	Filesystem string `json:"filesystem"` // of the data directories
	// CPULimit is the processor time that a cgroup allows, in cores; 0 if no limit is known.
	CPULimit float64 `json:"cpu_limit,omitempty"`
}

// Limit returns the CPU limit in words that follow the number of cores, or "" without one.
func (m Machine) Limit() string {
	if m.CPULimit <= 0 {
		return ""
	}
	return fmt.Sprintf(" with a CPU limit of %.4g", m.CPULimit)
}

// Kind identifies machines with comparable figures by system, architecture, CPU and number of
// cores. It is usable as a folder name.
func (m Machine) Kind() string {
	words := strings.FieldsFunc(strings.ToLower(strings.Join([]string{m.OS, m.Arch, m.CPU}, " ")), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
	return fmt.Sprintf("%s-%dc", strings.Join(words, "-"), m.Cores)
}

// ThisMachine describes this machine and the filesystem of dir, which is "" for a log in memory.
func ThisMachine(dir string) Machine {
	m := Machine{OS: runtime.GOOS, Arch: runtime.GOARCH, CPU: unknown, Cores: runtime.NumCPU(), Kernel: unknown, Filesystem: filesystem(dir)}
	m.CPULimit = cgroup.Cores(os.DirFS("/"))
	if info, err := cpu.Info(); err == nil && len(info) > 0 && info[0].ModelName != "" {
		m.CPU = info[0].ModelName
	}
	if memory, err := mem.VirtualMemory(); err == nil {
		m.Memory = memory.Total
	}
	if kernel, err := host.KernelVersion(); err == nil && kernel != "" {
		m.Kernel = kernel
	}
	return m
}

// filesystem returns the type of the mount that contains dir: the one with the longest matching
// path.
func filesystem(dir string) string {
	if dir == "" {
		return "none"
	}
	path, err := filepath.Abs(dir)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return unknown
	}
	// By default, gopsutil lists the mounts of process 1, which may be in another mount namespace.
	own := common.EnvMap{common.HostProcMountinfo: "/proc/self/mountinfo"}
	mounts, err := disk.PartitionsWithContext(context.WithValue(context.Background(), common.EnvKey, own), true)
	if err != nil {
		return unknown
	}
	found, longest := unknown, -1
	for _, m := range mounts {
		if below(path, m.Mountpoint) && len(m.Mountpoint) >= longest {
			found, longest = m.Fstype, len(m.Mountpoint)
		}
	}
	return found
}

func below(path, mount string) bool {
	return strings.HasPrefix(filepath.ToSlash(path)+"/", strings.TrimSuffix(filepath.ToSlash(mount), "/")+"/")
}

// Usage is this process's resource usage since its start.
type Usage struct {
	CPU   float64 // seconds, user and system
	Alloc uint64  // bytes of heap, including freed ones
	Waits ThreadWaits
}

// ThreadWaits says how long threads were ready to run, but had no processor. Only Linux counts
// that, and it forgets a thread that has ended. The zero value means unknown.
type ThreadWaits struct {
	// Seconds is the sum over all threads.
	Seconds float64 `json:"total_s"`
	// Count is how often a thread got a processor, even without delay.
	Count int64 `json:"count"`
}

// Add returns the sum with the waits of other threads.
func (w ThreadWaits) Add(other ThreadWaits) ThreadWaits {
	return ThreadWaits{w.Seconds + other.Seconds, w.Count + other.Count}
}

// Sub returns the waits since an earlier reading, or none if too many threads have ended to tell.
func (w ThreadWaits) Sub(before ThreadWaits) ThreadWaits {
	if w.Seconds < before.Seconds || w.Count <= before.Count {
		return ThreadWaits{}
	}
	return ThreadWaits{w.Seconds - before.Seconds, w.Count - before.Count}
}

// ReadUsage returns the usage so far.
func ReadUsage() (Usage, error) {
	used, err := cpuOf(os.Getpid())
	if err != nil {
		return Usage{}, err
	}
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return Usage{used, sample[0].Value.Uint64(), readThreadWaits()}, nil
}

// cpuOf returns the processor time of a process since its start, in seconds.
func cpuOf(pid int) (float64, error) {
	p, err := process.NewProcess(int32(pid))
	if err != nil {
		return 0, err
	}
	times, err := p.Times()
	if err != nil {
		return 0, err
	}
	return times.User + times.System, nil
}

// Sub returns the usage since an earlier reading.
func (u Usage) Sub(before Usage) Usage {
	return Usage{CPU: u.CPU - before.CPU, Alloc: u.Alloc - before.Alloc, Waits: u.Waits.Sub(before.Waits)}
}

// ResetPeak resets the peak of resident memory on Linux (proc(5), clear_refs). An older kernel or a
// sandbox may refuse this; the peak is then that of the process.
func ResetPeak() { _ = os.WriteFile("/proc/self/clear_refs", []byte("5"), 0) }

var highWaterMark = regexp.MustCompile(`VmHWM:\s+(\d+) kB`)

// Peak returns the peak of resident memory in bytes since [ResetPeak] or, on systems other than
// Linux, the memory at present.
func Peak() (uint64, error) {
	if status, err := os.ReadFile("/proc/self/status"); err == nil {
		if found := highWaterMark.FindSubmatch(status); found != nil {
			kib, err := strconv.ParseUint(string(found[1]), 10, 64)
			return kib << 10, err
		}
	}
	p, err := process.NewProcess(int32(os.Getpid()))
	if err != nil {
		return 0, err
	}
	info, err := p.MemoryInfo()
	if err != nil {
		return 0, err
	}
	return info.RSS, nil
}
