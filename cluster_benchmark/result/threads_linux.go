package result

import (
	"bytes"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// readThreadWaits returns the waits of this process's threads since their start, or none if the
// kernel doesn't count them. It runs as the measured time begins, so it avoids [os.ReadFile], whose
// buffers could start a garbage collection there.
func readThreadWaits() (sum ThreadWaits) {
	tasks, err := os.Open("/proc/self/task")
	if err != nil {
		return sum
	}
	defer tasks.Close()
	threads, _ := tasks.Readdirnames(0) // it returns those that it could list
	var line [64]byte
	for _, thread := range threads {
		file, err := unix.Openat(int(tasks.Fd()), thread+"/schedstat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			continue // the thread has ended
		}
		n, _ := unix.Read(file, line[:])
		_ = unix.Close(file) // nothing was written
		sum = sum.Add(parseSchedstat(line[:max(0, n)]))
	}
	return sum
}

// parseSchedstat reads a thread's line, which has the nanoseconds that it ran, those that it
// waited for a processor, and how often it got one. Anything else counts as no wait.
func parseSchedstat(line []byte) ThreadWaits {
	_, line, _ = bytes.Cut(bytes.TrimSpace(line), []byte(" "))
	waited, turns, _ := bytes.Cut(line, []byte(" "))
	nanos, _ := strconv.ParseInt(string(waited), 10, 64)
	count, _ := strconv.ParseInt(string(turns), 10, 64)
	return ThreadWaits{Seconds: float64(nanos) / 1e9, Count: count}
}
