package snapshots

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

func TestSnapshotIsDue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		policy Policy
		ahead  logSince
		want   bool
	}{
		{Policy{Entries: 10}, logSince{entries: 9, bytes: 1 << 40, age: time.Hour}, false},
		{Policy{Entries: 10}, logSince{entries: 10}, true},
		{Policy{Bytes: 100}, logSince{entries: 1, bytes: 99}, false},
		{Policy{Bytes: 100}, logSince{entries: 1, bytes: 100}, true},
		{Policy{Bytes: 100}, logSince{entries: 1, bytes: 100, snapshot: 101}, false},
		{Policy{Bytes: 100}, logSince{entries: 1, bytes: 101, snapshot: 101}, true},
		{Policy{Bytes: -1}, logSince{entries: 1 << 40, bytes: 1 << 40, age: time.Hour}, false},
		{Policy{Interval: time.Minute}, logSince{entries: 1, age: time.Minute - 1}, false},
		{Policy{Interval: time.Minute}, logSince{entries: 1, age: time.Minute}, true},
		{Policy{Interval: time.Minute}, logSince{age: time.Hour}, false},
		{Policy{Entries: 10, Bytes: 100, Interval: time.Minute}, logSince{entries: 1, bytes: 1, age: time.Hour}, true},
	} {
		if got := c.policy.due(c.ahead); got != c.want {
			t.Errorf("%+v is due with %+v ahead: %v, want %v", c.policy, c.ahead, got, c.want)
		}
	}
}

func TestPurgeTarget(t *testing.T) {
	t.Parallel()
	sizes := newLogTotals()
	for i := codec.Index(1); i <= 1000; i++ {
		sizes.add(i, 64<<10)
	}
	for _, c := range []struct {
		keep     Keep
		snapshot codec.Index
		bytes    int64
		want     codec.Index
	}{
		{Keep{Entries: 100, Bytes: 1 << 40, Ratio: 1e9}, 900, 1 << 30, 800},
		{Keep{Entries: 2000, Bytes: 1 << 40, Ratio: 1e9}, 900, 1 << 30, 0},
		{Keep{Entries: -1, Bytes: 1 << 40, Ratio: 1e9}, 900, 1 << 30, 900},
		{Keep{Entries: 2000, Bytes: 640 << 10, Ratio: 1e9}, 900, 1 << 30, 890},
		{Keep{Entries: 2000, Bytes: -1, Ratio: 1e9}, 900, 1 << 30, 900},
		{Keep{Entries: 2000, Bytes: 1 << 40, Ratio: 2}, 900, 1 << 20, 900 - 32},
		{Keep{Entries: 2000, Bytes: 1 << 40, Ratio: 2}, 900, 10, 900 - 16}, // 1 MiB
		{Keep{Entries: 2000, Bytes: 1 << 40, Ratio: -1}, 900, 1 << 30, 900},
	} {
		if got := c.keep.target(c.snapshot, c.bytes, &sizes); got != c.want {
			t.Errorf("%+v behind a snapshot of %d bytes at %d: purge up to %d, want %d", c.keep, c.bytes, c.snapshot, got, c.want)
		}
	}
}

// TestLogTotalsAgreeWithTheFrames compares the samples with sums over all frames.
func TestLogTotalsAgreeWithTheFrames(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for _, largest := range []int{100, 10 << 10, 1 << 20} {
		t.Run(fmt.Sprint(largest), func(t *testing.T) {
			s := newLogTotals()
			upTo := []int64{0} // by entry
			purged := codec.Index(0)
			for range 20_000 {
				last := codec.Index(len(upTo))
				upTo = append(upTo, upTo[last-1]+int64(1+rng.IntN(largest)))
				if s.add(last, int(upTo[last]-upTo[last-1])); rng.IntN(3000) == 0 {
					purged += codec.Index(rng.IntN(int(last-purged) + 1))
					s.forget(purged)
				}
			}
			if len(s.samples) > 4*sizesParts || s.total != upTo[len(upTo)-1] {
				t.Fatalf("%d samples of %d bytes, want %d bytes", len(s.samples), s.total, upTo[len(upTo)-1])
			}
			slack := 2 * (sizesGrain + int64(largest) + s.total/sizesParts)
			for range 1000 {
				end := purged + codec.Index(rng.IntN(len(upTo)-int(purged)))
				keep := rng.Int64N(s.total)
				kept := upTo[end] - upTo[s.behind(end, keep)]
				if want := min(keep, upTo[end]-upTo[purged]); kept < want-slack || kept > want+slack {
					t.Fatalf("%d bytes remain before %d, want %d; the log begins after %d", kept, end, want, purged)
				}
			}
		})
	}
}

// TestSnapshotsAtDifferentTimes: the members of a group, and the groups of a host, reach their
// limits at different entries, at most a quarter early.
func TestSnapshotsAtDifferentTimes(t *testing.T) {
	t.Parallel()
	const limit = 10_000
	for name, at := range map[string]func(i int) Config{
		"members": func(i int) Config { return Config{Group: 1, Node: codec.NodeID(i)} },
		"groups":  func(i int) Config { return Config{Group: codec.GroupID(i), Node: 1} },
	} {
		var all []int64
		for i := 1; i <= 7; i++ {
			c := at(i)
			all = append(all, earlier(&c, int64(limit)))
		}
		slices.Sort(all)
		for i, one := range all {
			if one <= limit*3/4 || one > limit || i > 0 && one-all[i-1] < limit/50 {
				t.Errorf("%s: a limit of %d is reached at %v", name, limit, all)
				break
			}
		}
	}
	if one := earlier(&Config{Node: 3}, uint64(1)); one != 1 {
		t.Errorf("a limit of 1 became %d, which is none", one)
	}
}
