package measure

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

func TestSharesOfNodesAreCombined(t *testing.T) {
	start := target.BusyTime{Elapsed: 100, Log: 10, Apply: []time.Duration{10, 10}}
	before := reading{busy: map[codec.NodeID]target.BusyTime{1: start, 2: start, 3: start, 4: start, 5: start}}
	after := reading{busy: map[codec.NodeID]target.BusyTime{
		1: {Elapsed: 200, Log: 110, Apply: []time.Duration{20, 20}},
		2: {Elapsed: 200, Log: 20, Apply: []time.Duration{20, 60}},
		3: {Elapsed: 300, Log: 60, Apply: []time.Duration{20, 20}},
		4: {Started: time.Now(), Elapsed: 101, Log: 90, Apply: []time.Duration{90, 90}}, // restarted
		5: start,                                                                        // silent
	}}
	one := &result.Result{Counted: 1}
	if got := busyBetween(one, &before, &after); *got != (result.Busy{Apply: 0.5, Log: 0.25}) {
		t.Errorf("%+v, want the busiest Apply and the majority's log", got)
	}
	if got := busyBetween(one, &reading{}, &reading{}); got != nil {
		t.Errorf("%+v from nodes that report nothing", got)
	}
}

func TestLoadIsOfTheGroupsThatANodeAnswersFor(t *testing.T) {
	const s = time.Second
	start := target.BusyTime{Apply: make([]time.Duration, 2), Groups: make([]target.GroupTime, 2)}
	before := reading{busy: map[codec.NodeID]target.BusyTime{1: start, 2: start}}
	after := reading{busy: map[codec.NodeID]target.BusyTime{
		1: {
			Elapsed: 4 * s, Log: s, Apply: []time.Duration{s, 4 * s}, Counters: target.Counters{WALBytes: 400, WALSyncs: 8, WireBytes: 800},
			Groups: []target.GroupTime{{Leads: true, Applied: 40, Snapshot: 2 * s}, {Applied: 8, Sync: s}},
		},
		2: {Elapsed: 4 * s, Apply: []time.Duration{4 * s, 0}, Groups: []target.GroupTime{{Applied: 4}, {Applied: 8, Sync: 2 * s}}},
	}}
	want := []result.NodeLoad{
		{Node: 1, Answers: true, Apply: 0.25, Snapshot: 0.5, Log: 0.25, LogBytesPerS: 100, LogSyncsPerS: 2, SentBytesPerS: 200, AppliedPerS: 12},
		{Node: 2, Apply: 1, Sync: 0.25, AppliedPerS: 3, Behind: 36},
	}
	if got := loadsBetween(&result.Key{}, &before, &after); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := loadsBetween(&result.Key{Read: setting.ReadFollower}, &before, &after); !got[1].Answers {
		t.Errorf("%+v, want a follower that serves reads to count", got[1])
	}
	after.busy[2] = target.BusyTime{Elapsed: 4 * s, Apply: start.Apply}
	if got := loadsBetween(&result.Key{}, &before, &after); got != nil {
		t.Errorf("%+v beside a node of an older version", got)
	}
}

func TestProcessorShareIsOfTheTightestLimit(t *testing.T) {
	for want, change := range map[float64]func(*result.Result){
		5.0 / 16: func(*result.Result) {},
		5.0 / 8:  func(r *result.Result) { r.Machine.CPULimit = 8 },
		1:        func(r *result.Result) { r.GOMAXPROCS = 1 },
		2.0 / 4:  func(r *result.Result) { r.NodeDetails[1].GOMAXPROCS = 4 },
		3.0 / 16: func(r *result.Result) { r.Hosts = true },
		2.0 / 16: func(r *result.Result) { r.Connect = true },
		3.0 / 4: func(r *result.Result) {
			r.Connect, r.Machine.Cores = true, 4
			r.NodeDetails[1].Address = "127.0.0.1:1"
		},
	} {
		node := result.Node{Machine: result.Machine{Cores: 16}, CPU: new(2.0)}
		r := result.Result{Machine: node.Machine, Counted: 1, CPU: 5, NodeDetails: []result.Node{node, node}}
		change(&r)
		if got := processorShare(&r, 1, 4); got != want {
			t.Errorf("%g, want %g", got, want)
		}
	}
}

func TestNodesOnOtherCoresDontFillThoseOfPinnedClients(t *testing.T) {
	node := result.Node{Address: "127.0.0.1:1", Machine: result.Machine{Cores: 8}, CPU: new(0.9)}
	r := result.Result{Machine: result.Machine{Cores: 1}, Counted: 1, NodeDetails: []result.Node{node, node}}
	r.Connect = true
	if got := processorShare(&r, 0.2, 8); got != 0.25 {
		t.Errorf("%g of the processors are in use, want 2 of 8", got)
	}
}
