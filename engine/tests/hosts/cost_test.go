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

// TestIdleGroups has three hosts with many groups, of which one is busy. With -cost.groups 1000 it
// logs what they cost.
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
	h := testbed.StartHosts(t)
	for i := range h.Hosts {
		reopenHost(h, i)
		h.OpenGroup(i, groups[0])
	}
	h.Initialize(groups[0])
	alone := loadGroup(h, groups[0])
	busy := heapInUse()
	begun := time.Now()
	for i := range h.Hosts {
		for _, group := range groups[1:] {
			h.OpenGroup(i, group)
		}
	}
	t.Logf("3 hosts opened %d groups each in %v", len(groups), time.Since(begun))
	begun = time.Now()
	h.Initialize(groups[1:]...)
	awaitLeaders(h, groups)
	t.Logf("all have their first leader after %v", time.Since(begun))
	for _, host := range h.Hosts {
		if _, err := host.SpreadLeaders(h.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if *costGroups > 0 {
		time.Sleep(3 * time.Second) // until the groups rest
		heap := heapInUse() - busy
		before := processorTime(t)
		time.Sleep(5 * time.Second)
		t.Logf("at rest, each host uses %.3f cores, and a group %d KiB of heap", (processorTime(t)-before).Seconds()/5/3, heap/3/len(groups)/1024)
		t.Logf("put/s in one group: %.0f alone, %.0f beside the others", alone, loadGroup(h, groups[0]))
	}
	if err := h.Hosts[2].Close(); err != nil { // which hands over no leadership
		t.Fatal(err)
	}
	begun = time.Now()
	awaitLeaders(h, groups)
	t.Logf("all have a leader again %v after one host was lost", time.Since(begun))
	for _, group := range groups {
		h.Write(0, group, "after the loss")
	}
}

// reopenHost opens a host again, without groups, that hands over no leadership when it closes.
func reopenHost(h *testbed.HostCluster, i int) {
	h.T.Helper()
	if err := h.Hosts[i].Close(); err != nil {
		h.T.Fatal(err)
	}
	h.Adjust = func(c *engine.Config) {
		c.NoTransferOnClose, c.SegmentBytes = true, 0
		if *costGroups > 0 {
			c.WALWrites = wal.WritesAuto // which makes the testbed use the real disk
		}
	}
	h.Open(i)
}

// awaitLeaders returns once each open host knows a leader of each group on a host that is open.
func awaitLeaders(h *testbed.HostCluster, groups []engine.GroupID) {
	h.T.Helper()
	ctx := h.Context()
	for i := range h.Hosts {
		for _, group := range groups {
			if !hostRuns(h, i) {
				continue
			}
			known := engine.When("a leader on an open host", func(m engine.Metrics) bool { return m.Leader != 0 && hostRuns(h, int(m.Leader)-1) })
			if _, err := h.Rafts[i][group].Wait(ctx, known); err != nil {
				h.T.Fatalf("host %d, group %d: %v", i+1, group, err)
			}
		}
	}
}

func hostRuns(h *testbed.HostCluster, i int) bool {
	select {
	case <-h.Hosts[i].Done():
		return false
	default:
		return true
	}
}

// loadGroup returns how many writes a second 256 clients make, one after the other each; 0 unless
// costs are measured.
func loadGroup(h *testbed.HostCluster, group engine.GroupID) float64 {
	if *costGroups == 0 {
		return 0
	}
	leader, err := h.Rafts[0][group].WaitLeader(h.Context())
	if err != nil {
		h.T.Fatal(err)
	}
	for i := range h.Machines {
		h.Machines[i][group].Blind = true // it would keep all entries
	}
	const seconds = 4
	r, end := h.Rafts[leader.ID-1][group], time.Now().Add(seconds*time.Second)
	var writes atomic.Int64
	var all sync.WaitGroup
	for range 256 {
		all.Go(func() {
			for data := make([]byte, 128); time.Now().Before(end); writes.Add(1) {
				if _, err := r.Propose(h.T.Context(), data); err != nil {
					h.T.Error(err)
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
