//go:build unix

package hosts

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal"
)

var costGroups = testenv.MeasuringFlag("cost.groups", "number of groups with which TestIdleGroups measures what they cost; 0: it only checks them, with a few")

// TestIdleGroups has three hosts with many groups, of which one is busy. With -cost.groups 1000 it logs what they cost.
func TestIdleGroups(t *testing.T) {
	if *costGroups == 0 {
		testbed.Virtually(t, testIdleGroups)
	} else {
		testIdleGroups(t)
	}
}

func testIdleGroups(t *testing.T) {
	var groups []engine.GroupID
	for group := range engine.GroupID(max(*costGroups, 60)) {
		groups = append(groups, group+1)
	}
	h := startHosts(t)
	for i := range h.hosts {
		h.reopen(i)
		h.openGroup(i, groups[0])
	}
	h.initialize(groups[0])
	alone := h.load(groups[0])
	busy := heapInUse()
	begun := time.Now()
	for i := range h.hosts {
		for _, group := range groups[1:] {
			h.openGroup(i, group)
		}
	}
	t.Logf("3 hosts opened %d groups each in %v", len(groups), time.Since(begun))
	begun = time.Now()
	h.initialize(groups[1:]...)
	h.awaitLeaders(groups)
	t.Logf("all have their first leader after %v", time.Since(begun))
	for _, host := range h.hosts {
		if _, err := host.SpreadLeaders(h.context()); err != nil {
			t.Fatal(err)
		}
	}
	if *costGroups > 0 {
		time.Sleep(3 * time.Second) // until the groups rest
		heap := heapInUse() - busy
		before := processorTime(t)
		time.Sleep(5 * time.Second)
		t.Logf("at rest, each host uses %.3f cores, and a group %d KiB of heap", (processorTime(t)-before).Seconds()/5/3, heap/3/len(groups)/1024)
		t.Logf("put/s in one group: %.0f alone, %.0f beside the others", alone, h.load(groups[0]))
	}
	if err := h.hosts[2].Close(); err != nil { // which hands over no leadership
		t.Fatal(err)
	}
	begun = time.Now()
	h.awaitLeaders(groups)
	t.Logf("all have a leader again %v after one host was lost", time.Since(begun))
	for _, group := range groups {
		h.write(0, group, "after the loss")
	}
}

// reopen opens a host again, without groups, that hands over no leadership when it closes.
func (h *hosts) reopen(i int) {
	h.t.Helper()
	if err := h.hosts[i].Close(); err != nil {
		h.t.Fatal(err)
	}
	h.adjust = func(c *engine.Config) {
		c.NoTransferOnClose, c.SegmentBytes = true, 0
		if *costGroups > 0 {
			c.WALWrites = wal.WritesAuto // which makes the testbed use the real disk
		}
	}
	h.open(i)
}

// awaitLeaders returns once each open host knows a leader of each group on a host that is open.
func (h *hosts) awaitLeaders(groups []engine.GroupID) {
	h.t.Helper()
	ctx := h.context()
	for i := range h.hosts {
		for _, group := range groups {
			if !h.runs(i) {
				continue
			}
			known := engine.When("a leader on an open host", func(m engine.Metrics) bool { return m.Leader != 0 && h.runs(int(m.Leader)-1) })
			if _, err := h.rafts[i][group].Wait(ctx, known); err != nil {
				h.t.Fatalf("host %d, group %d: %v", i+1, group, err)
			}
		}
	}
}

func (h *hosts) runs(i int) bool {
	select {
	case <-h.hosts[i].Done():
		return false
	default:
		return true
	}
}

// load returns how many writes a second 256 clients make, one after the other each; 0 unless costs are measured.
func (h *hosts) load(group engine.GroupID) float64 {
	if *costGroups == 0 {
		return 0
	}
	leader, err := h.rafts[0][group].WaitLeader(h.context())
	if err != nil {
		h.t.Fatal(err)
	}
	for i := range h.sms {
		h.sms[i][group].Blind = true // it would keep all entries
	}
	const seconds = 4
	r, end := h.rafts[leader.ID-1][group], time.Now().Add(seconds*time.Second)
	var writes atomic.Int64
	var all sync.WaitGroup
	for range 256 {
		all.Go(func() {
			for data := make([]byte, 128); time.Now().Before(end); writes.Add(1) {
				if _, err := r.Propose(h.t.Context(), data); err != nil {
					h.t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	return float64(writes.Load()) / seconds
}

func heapInUse() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapInuse)
}

func processorTime(t testing.TB) time.Duration {
	t.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
