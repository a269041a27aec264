package safety

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

// applyBatches applies entries in batches of a size and returns how long that took.
func applyBatches(m *Machine, entries, size int) time.Duration {
	begun := time.Now()
	for range entries / size {
		batch := make([]codec.Entry, size)
		for i := range batch {
			batch[i].ID.Index = m.Last() + codec.Index(i+1)
		}
		_ = m.Apply(batch, nil) // never fails
	}
	return time.Since(begun)
}

func throttledMachine(capacity int) *Machine {
	m := NewMachine(1, 0)
	m.Throttle(capacity)
	return m
}

func TestCapacityDoesNotDependOnBatches(t *testing.T) {
	for _, size := range []int{1, 8, 4000} {
		synctest.Test(t, func(t *testing.T) {
			m := throttledMachine(2000)
			<-time.After(time.Minute) // idle time earns no credit
			if took := applyBatches(m, 4000, size); took != 2*time.Second || m.Entries() != 4000 || m.violation != "" {
				t.Errorf("batches of %d: %d entries in %v, want 4000 in 2s; %s", size, m.Entries(), took, m.violation)
			}
		})
	}
}

func TestStallInterruptsABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := throttledMachine(1000)
		time.AfterFunc(502*time.Millisecond, func() { m.Stall(time.Now().Add(3 * time.Second)) })
		during := make(chan uint64, 1)
		time.AfterFunc(3*time.Second, func() { during <- m.Entries() })
		took := applyBatches(m, 1000, 1000)
		if n := <-during; n != 500 || took.Round(10*time.Millisecond) != 4*time.Second {
			t.Errorf("%d entries before the stall and all after %v, want 500 and 4s", n, took)
		}
	})
}

func TestReleaseEndsCostAndStall(t *testing.T) {
	for _, capacity := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			m := throttledMachine(capacity)
			m.Stall(time.Now().Add(time.Hour))
			time.AfterFunc(5*time.Second, m.Release)
			if took := applyBatches(m, 1000, 1000); took != 5*time.Second || m.Entries() != 1000 {
				t.Errorf("capacity %d: %d entries in %v, want 1000 in 5s", capacity, m.Entries(), took)
			}
			m.Release() // again
		})
	}
}
