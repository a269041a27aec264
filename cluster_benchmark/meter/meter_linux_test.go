package meter

import (
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cgroup"
)

// TestMain also plays the meter's process.
func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] != Command {
		os.Exit(m.Run())
	}
	if err := Child(os.Stdin, os.Stdout); err != nil {
		panic(err)
	}
}

func TestAStoppedProcessSeesAPause(t *testing.T) {
	// On a busy machine, the signal can arrive between two sleeps, or late.
	for length := 40 * ms; length < time.Minute; length *= 2 {
		m := Start(t.Context(), os.Args[0])
		for _, signal := range []os.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
			time.Sleep(length)
			if err := m.process.Process.Signal(signal); err != nil {
				t.Error(err)
			}
		}
		trace := m.Stop()
		if trace == nil || m.process.Runs() {
			t.Fatalf("trace %v, want one from a process that has ended", trace)
		}
		if _, err := os.Stat("/proc/thread-self/schedstat"); err != nil {
			t.Skip(err)
		}
		if slices.ContainsFunc(trace.Late, func(s Span) bool { return s.length() > length/2 && s.From > 0 && s.To < trace.Length }) {
			return
		}
	}
	t.Error("no pause was recorded")
}

func TestAFailedMeterHasNoTrace(t *testing.T) {
	killed := Start(t.Context(), os.Args[0])
	_, _ = killed.process.Process.Kill(), killed.process.Err()
	if killed.Stop() != nil || Start(t.Context(), t.TempDir()).Stop() != nil {
		t.Error("a trace from a meter that was killed, or did not start")
	}
}

func TestWaitingBehindOtherThreadsIsNoPause(t *testing.T) {
	for _, c := range []struct{ late, waited, want time.Duration }{{20, 0, 20}, {20, 20, 0}, {20, 5, 15}, {1, 0, 0}, {3, 9, 0}} {
		if got := pauseOf(c.late*ms, c.waited*ms); got != c.want*ms {
			t.Errorf("%d: %v", c, got)
		}
	}
	for line, want := range map[string]time.Duration{"12 3405 10\n": 3405, "0 0 0\n": 0, "": 0} {
		if got, ok := parseWaited([]byte(line)); got != want || ok != (want > 0) {
			t.Errorf("%q: %v, %v", line, got, ok)
		}
	}
}

func TestEachThrottledPeriodIsAPause(t *testing.T) {
	c := counter{Limit: cgroup.Limit{Quota: 100 * ms, Period: 100 * ms}}
	var got []Span
	for i, now := range []cgroup.Throttling{{}, {Periods: 1}, {Periods: 1, Time: 100 * ms}, {Periods: 3, Time: 300 * ms}} {
		got = c.appendPauses(got, now, time.Duration(i)*time.Second)
	}
	if want := []Span{{1950 * ms, 2000 * ms}, {2850 * ms, 2900 * ms}, {2950 * ms, 3000 * ms}}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
