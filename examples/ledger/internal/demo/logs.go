package demo

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// longPause is more than one election explains: a follower waits for at most 2 s.
const longPause = 2500 * time.Millisecond

// keepLogsOfLongPause saves the evidence of an unusual pause, since the demo deletes the nodes'
// directory at its end. A failure to save it is no reason to end the measurement.
func (d *demo) keepLogsOfLongPause(faultAt time.Time, pause time.Duration) {
	if pause < longPause {
		return
	}
	dir, err := d.cluster.copyLogs(d.parent)
	if err != nil {
		fmt.Println("        that is unusually long, but the nodes' logs could not be kept:", err)
		return
	}
	fmt.Printf("        that is unusually long; the fault began at %s, and the nodes' logs are in %s\n",
		faultAt.Format("15:04:05.000"), dir)
}

// copyLogs copies the nodes' logs to a new directory in parent, and returns its path.
func (c Cluster) copyLogs(parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, "ledger-logs-")
	if err != nil {
		return "", err
	}
	for _, n := range c {
		log, err := os.ReadFile(n.logFile())
		if err != nil {
			return "", err
		}
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(n.logFile())), log, 0o644); err != nil {
			return "", err
		}
	}
	return dir, nil
}
