package lifetime

import (
	"flag"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	seedFlag     = flag.Uint64("lifetime.seed", 1, "the `seed` of the events")
	profilesFlag = flag.String("lifetime.profiles", "", "write heap and goroutine profiles of each quarter to this `folder`")
)

func TestMain(m *testing.M) { testbed.Main(m) }

const (
	// goneGroupBytes is the heap that all hosts together may keep for a deleted group: their logs
	// hold the record of its removal for good.
	goneGroupBytes = 8 << 10
	// goneHostBytes is the same for a replaced host. Each open member has an entry for
	// every node that its host has known, and the model keeps the machine.
	goneHostBytes = 12 << 10
	// goneFileBytes is the room in all logs together for the records of either.
	goneFileBytes = 1 << 10
	// bufferBytes allows for buffers that grow to fit the largest batch so far, or are made at
	// their first use.
	bufferBytes = 1 << 20
)

// The test measures the whole process, so it must stay the only one in its package.
func TestLongLife(t *testing.T) {
	rounds := testenv.Pick(3, 21) // in each quarter
	idle := testenv.Pick(10*time.Second, 4*time.Hour)
	// With a short timeout, heartbeats would be most of the work of an idle week.
	electionTimeout := testenv.Pick(5*time.Second, 2*time.Minute)
	t.Logf("-lifetime.seed %d", *seedFlag)
	synctest.Test(t, func(t *testing.T) {
		l, born := newLife(t, *seedFlag, electionTimeout), time.Now()
		young := l.measure()
		t.Logf("at first: %+v", young)
		var quarters [4]usage
		for i := range quarters {
			for range rounds {
				l.round(idle)
			}
			quarters[i] = l.measure()
			t.Logf("after %v: %+v", time.Since(born).Round(time.Minute), quarters[i])
			l.wantClosedStatesCollected()
			l.writeProfiles(i + 1)
		}
		wantLevel(t, quarters[0], quarters[3])
		t.Logf("a write beside a lost host: up to %d bytes", l.writeBytesAfterLoss)
		if l.writeBytesAfterLoss > 5*young.writeBytes {
			t.Errorf("a write allocates %d bytes beside a lost host, and %d on new hosts", l.writeBytesAfterLoss, young.writeBytes)
		}
	})
}

// usage is what the hosts hold when they are at rest.
type usage struct {
	heapBytes, goroutines, files, fileBytes int
	// writeBytes and writeObjects are the allocations of one write, on all hosts together.
	writeBytes, writeObjects int
	// groups and hosts count all that have ever existed.
	groups, hosts int
}

func wantLevel(t *testing.T, first, last usage) {
	groups, hosts := last.groups-first.groups, last.hosts-first.hosts
	remembered := groups*goneGroupBytes + hosts*goneHostBytes
	segments := 8 + (groups+hosts)*goneFileBytes/segmentBytes
	for _, c := range []struct {
		what               string
		first, last, slack int
	}{
		{"bytes on the heap", first.heapBytes, last.heapBytes, bufferBytes + remembered},
		{"goroutines", first.goroutines, last.goroutines, 8},
		{"files", first.files, last.files, segments},
		{"bytes in files", first.fileBytes, last.fileBytes, segments * segmentBytes},
		// Samples of a healthy write differ by up to 40 %, and a queue that each round copies costs
		// many times that.
		{"bytes allocated per write", first.writeBytes, last.writeBytes, first.writeBytes},
		{"objects allocated per write", first.writeObjects, last.writeObjects, first.writeObjects / 2},
	} {
		if c.last > c.first+c.slack {
			t.Errorf("%s: %d after the first quarter and %d at the end, want at most %d more", c.what, c.first, c.last, c.slack)
		}
	}
}

func (l *life) measure() usage {
	u := usage{groups: int(l.lastGroup), hosts: int(l.newest)}
	l.rest()
	u.writeBytes, u.writeObjects = l.writeCost()

	l.rest()
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its items through one collection
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	u.heapBytes, u.goroutines = int(memory.HeapAlloc), runtime.NumGoroutine()
	for id := range l.hosts {
		l.check(filepath.Walk(l.site.Machine(id).Dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil {
				u.files++
				u.fileBytes += int(info.Size())
			}
			return err
		}))
	}
	return u
}

// writeCost returns the allocations of a write. It takes the cheapest of several samples, since a
// new log file or a buffer that grows may fall into any one of them.
func (l *life) writeCost() (bytes, objects int) {
	const samples, writes = 4, 10
	bytes, objects = math.MaxInt, math.MaxInt
	for range samples {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		l.write(mainGroup, writes)
		runtime.ReadMemStats(&after)
		bytes = min(bytes, int(after.TotalAlloc-before.TotalAlloc)/writes)
		objects = min(objects, int(after.Mallocs-before.Mallocs)/writes)
	}
	return bytes, objects
}

// rest brings the logs to the same point of their cycle, and lets all timeouts of calls expire.
func (l *life) rest() {
	for _, g := range append([]engine.GroupID{mainGroup}, l.passing...) {
		l.write(g, 1)
		for _, id := range l.voters() {
			r := l.member(id, g)
			l.must(site.Read(r))
			l.snapshot(r)
		}
	}

	// Members stay connected to a removed node for twice the longest election timeout.
	synctest.Sleep(5 * l.electionTimeout)
}

// wantClosedStatesCollected relies on the collections in [life.measure].
func (l *life) wantClosedStatesCollected() {
	var kept []string
	l.states = slices.DeleteFunc(l.states, func(o opened) bool {
		select {
		case <-o.done:
			if o.state.Value() != nil {
				kept = append(kept, fmt.Sprintf("group %d on host %d", o.group, o.host))
			}
			return true
		default:
			return false
		}
	})
	if len(kept) > 0 {
		l.t.Errorf("the state machines of %d closed members are still in memory, such as that of %s", len(kept), kept[0])
	}
}

func (l *life) writeProfiles(quarter int) {
	if *profilesFlag == "" {
		return
	}
	for _, kind := range []string{"heap", "goroutine"} {
		f, err := os.Create(filepath.Join(*profilesFlag, fmt.Sprintf("%s%d.pprof", kind, quarter)))
		l.check(err)
		l.check(pprof.Lookup(kind).WriteTo(f, 0))
		l.check(f.Close())
	}
}
