package metrics

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/engine"
)

// answerTimeout is how long a collection waits for the node: much longer than a round of its loop,
// and much shorter than the timeout of Prometheus.
const answerTimeout = time.Second

// buckets are the upper bounds of the histograms in seconds: from a hand-over in memory to a
// hanging disk.
var buckets = []float64{
	.00001, .000025, .00005, .0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10,
}

// Collector is a [prometheus.Collector] for one node. Its methods are safe for concurrent use.
type Collector struct {
	// mu guards the fields below. A lock and not an owner, because registries collect on goroutines
	// of their own.
	mu     sync.Mutex
	named  bool // shown and times are set
	shown  shown
	times  times
	drawn  *drawnTimes // nil unless the node generates its ID
	node   *engine.Raft
	vitals vitals
}

// NewCollector returns a collector for the node that will be opened with cfg, whose ClusterID must
// be set. It adds itself to cfg.Observers. It also turns on the tracing of some proposals; to avoid
// that, set cfg.Stages to nil afterwards. If the configuration is copied for other nodes, each of
// them needs a collector of its own.
//
// A node without a NodeID generates one when it is opened. Its collector has no series before it is
// attached.
func NewCollector(cfg *engine.Config) *Collector {
	c := &Collector{drawn: observeDrawn(cfg)}
	if c.drawn != nil {
		return c
	}
	labels := labelsFor(cfg.ClusterID, cfg.NodeID)
	c.named, c.shown, c.times = true, newShown(labels), newTimes(labels)
	c.times.observe(cfg)
	return c
}

// drawnTimes has the histograms of nodes that generate their IDs, whose labels are unknown until
// they are opened.
type drawnTimes struct {
	mu   sync.Mutex // nodes ask while they are opened, on any goroutine
	byID map[engine.NodeID]times
}

// observeDrawn makes the node that will be opened with cfg fill histograms for the ID that it
// generates. It returns nil, and does nothing, if the ID is fixed.
func observeDrawn(cfg *engine.Config) *drawnTimes {
	if cfg.NodeID != 0 {
		return nil
	}
	d := &drawnTimes{byID: map[engine.NodeID]times{}}
	observe(cfg, func(cluster string, node engine.NodeID) engine.Observer {
		t := d.obtain(cluster, node)
		return t.observer()
	})
	return d
}

// obtain returns the histograms of a node, and creates them on first use.
func (d *drawnTimes) obtain(cluster string, node engine.NodeID) times {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, known := d.byID[node]
	if !known {
		t = newTimes(labelsFor(cluster, node))
		d.byID[node] = t
	}
	return t
}

// labelsFor returns the labels of all series of a node or a host.
func labelsFor(cluster string, node engine.NodeID) prometheus.Labels {
	return prometheus.Labels{"cluster_id": labelValue(cluster), "node_id": fmt.Sprint(node)}
}

// times are histograms that the node fills.
type times struct {
	sync, apply prometheus.Histogram
	stages      *prometheus.HistogramVec
}

func newTimes(labels prometheus.Labels) times {
	histogram := func(name, help string) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Namespace: namespace, Name: name, Help: help, ConstLabels: labels, Buckets: buckets}
	}
	t := times{
		sync: prometheus.NewHistogram(histogram("disk_sync_seconds",
			"Time that the disk took for a group commit of the log, in any role. Under load, about every second commit is measured.")),
		apply: prometheus.NewHistogram(histogram("apply_seconds",
			"Duration of each call of the state machine's Apply, in any role.")),
		stages: prometheus.NewHistogramVec(histogram("put_stage_seconds",
			"Time that sampled proposals spent in each stage on this node while it led."), []string{"stage"}),
	}
	for stage := engine.StageIntake; stage < engine.StageEnd; stage++ {
		t.stages.WithLabelValues(stage.String())
	}
	return t
}

// observe makes the node that will be opened with cfg fill the histograms.
func (t *times) observe(cfg *engine.Config) {
	clusterID, id := cfg.ClusterID, cfg.NodeID
	observe(cfg, func(cluster string, node engine.NodeID) engine.Observer {
		if cluster != clusterID || node != id {
			return engine.Observer{} // cfg was copied for another node
		}
		return t.observer()
	})
}

func observe(cfg *engine.Config, observer func(cluster string, node engine.NodeID) engine.Observer) {
	cfg.Observers = append(slices.Clip(cfg.Observers), observer)
	if cfg.Stages == nil {
		cfg.Stages = func(engine.StageTime) {} // turns on sampling
	}
}

func (t *times) observer() engine.Observer {
	return engine.Observer{
		SyncTime:  func(d time.Duration) { t.sync.Observe(d.Seconds()) },
		ApplyTime: func(d time.Duration) { t.apply.Observe(d.Seconds()) },
		Stages: func(s engine.StageTime) {
			t.stages.WithLabelValues(s.Stage.String()).Observe(s.Duration.Seconds())
		},
	}
}

func (t *times) describe(to chan<- *prometheus.Desc) {
	t.sync.Describe(to)
	t.apply.Describe(to)
	t.stages.Describe(to)
}

func (t *times) collect(to chan<- prometheus.Metric) {
	t.sync.Collect(to)
	t.apply.Collect(to)
	t.stages.Collect(to)
}

// Attach sets the node to collect from. Before that, and after the node has stopped, most series
// are missing. A node that is reopened in the same process with the same configuration replaces the
// previous one.
func (c *Collector) Attach(node *engine.Raft) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.node, c.vitals = node, newVitals(node)
	if c.drawn != nil {
		cluster, id := node.ClusterID(), node.NodeID()
		c.named, c.shown, c.times = true, newShown(labelsFor(cluster, id)), c.drawn.obtain(cluster, id)
	}
}

// Describe implements [prometheus.Collector].
func (c *Collector) Describe(to chan<- *prometheus.Desc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.named {
		return // the registry then checks each collection instead
	}
	c.shown.describe(to)
	c.times.describe(to)
}

// Collect implements [prometheus.Collector]. It doesn't delay the node.
func (c *Collector) Collect(to chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.named {
		return
	}
	c.times.collect(to)
	c.vitals.collect(to, &c.shown.shownProcess)
	m, ok := c.ask()
	c.shown.running(to, ok)
	if ok {
		c.shown.metrics(to, &m)
	}
}

func (c *Collector) ask() (m engine.Metrics, ok bool) {
	if c.node == nil {
		return m, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	if c.node.Alive(ctx) != nil {
		return m, false
	}
	m, err := c.node.Wait(ctx, engine.When("an answer", func(engine.Metrics) bool { return true }))
	return m, err == nil
}
