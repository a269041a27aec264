package progress

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pass lets virtual time pass.
func pass(d time.Duration) {
	synctest.Sleep(d)
}

func sized(bytes int64) Work { return Work{Bytes: bytes, Done: func() int64 { return bytes }} }

// expect compares the attributes of all records that a meter writes during run and the next hour.
func expect(t *testing.T, run func(*Meter), want ...string) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		run(NewMeter(slog.New(slog.NewTextHandler(&out, nil)), "step"))
		pass(time.Hour)
		var got []string
		for line := range strings.Lines(out.String()) {
			_, attrs, _ := strings.Cut(line, "level=INFO msg=step ")
			got = append(got, strings.TrimSpace(attrs))
		}
		if len(got) != len(want) || strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestTrickleOfQuickTasksIsQuiet(t *testing.T) {
	expect(t, func(m *Meter) {
		for range 100 {
			task := m.Begin(sized(1000))
			pass(time.Millisecond)
			task.End()
			pass(time.Second)
		}
	})
}

func TestLargeTasksAreAnnouncedOncePerSeries(t *testing.T) {
	const record = "bytes=134217728 done=134217728 waited=0s"
	expect(t, func(m *Meter) {
		for range 2 {
			for range 500 {
				m.Begin(sized(largeBytes)).End()
			}
			pass(interval)
		}
	}, record, record)
}

func TestConsecutiveTasksAddUp(t *testing.T) {
	expect(t, func(m *Meter) {
		for range 40 {
			task := m.Begin(sized(1))
			pass(300 * time.Millisecond)
			task.End()
		}
	}, "bytes=17 done=17 waited=5s", "bytes=34 done=34 waited=10s")
}

func TestTasksWithEntriesEndByThemselves(t *testing.T) {
	expect(t, func(m *Meter) {
		var first, second atomic.Int64
		task := m.Begin(Work{Group: 1, Bytes: 100, Entries: 10, Done: first.Load})
		m.Begin(Work{Group: 2, Bytes: 100, Entries: 10, Done: second.Load})
		second.Store(3)
		pass(interval)
		first.Store(10)
		pass(interval)
		task.End()
		pass(interval)
		second.Store(10)
	}, "bytes=200 entries=20 done=3 waited=5s groups=2",
		"bytes=200 entries=20 done=13 waited=10s group=2",
		"bytes=200 entries=20 done=13 waited=15s group=2")
}
