package metrics

import (
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/engine"
)

// HostCollector is a [prometheus.Collector] for a host with any number of groups. Its methods are
// safe for concurrent use.
type HostCollector struct {
	cluster string
	drawn   *drawnTimes // nil unless the host generates its ID

	// mu guards the fields below. A lock and not an owner, because registries collect on goroutines
	// of their own.
	mu     sync.Mutex
	named  bool // shown and times are set
	shown  hostShown
	times  times
	host   *engine.Host
	vitals vitals
	groups busiest
}

// NewHostCollector returns a collector for the host that will be opened with cfg, whose ClusterID
// must be set. busiestMax is how many groups may have series of their own; 10
// are enough to find the source of the load. As [NewCollector] does, it adds itself to
// cfg.Observers and turns on the tracing of some proposals. If the host generates its ID, the
// collector has no series before it is attached.
func NewHostCollector(cfg *engine.HostConfig, busiestMax int) *HostCollector {
	c := &HostCollector{cluster: cfg.ClusterID, drawn: observeDrawn(&cfg.Config), groups: busiest{max: busiestMax}}
	if c.drawn != nil {
		return c
	}
	labels := labelsFor(cfg.ClusterID, cfg.NodeID)
	c.named, c.shown, c.times = true, newHostShown(labels), newTimes(labels)
	c.times.observe(&cfg.Config)
	return c
}

// Attach sets the host to collect from. Before that, and after the host has stopped, most series
// are missing. A host that is reopened in the same process with the same configuration replaces the
// previous one.
func (c *HostCollector) Attach(host *engine.Host) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.host, c.vitals = host, newVitals(host)
	if c.drawn != nil {
		id := host.NodeID()
		c.named, c.shown, c.times = true, newHostShown(labelsFor(c.cluster, id)), c.drawn.obtain(c.cluster, id)
	}
	c.groups.begin(time.Now(), host.Metrics())
}

// Describe implements [prometheus.Collector].
func (c *HostCollector) Describe(to chan<- *prometheus.Desc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.named {
		return // the registry then checks each collection instead
	}
	c.shown.describe(to)
	c.times.describe(to)
}

// Collect implements [prometheus.Collector]. It wakes no group.
func (c *HostCollector) Collect(to chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.named {
		return
	}
	c.times.collect(to)
	c.vitals.collect(to, &c.shown.shownProcess)
	runs := c.host != nil
	if runs {
		select {
		case <-c.host.Done():
			runs = false
		default:
		}
	}
	to <- prometheus.MustNewConstMetric(c.shown.alive, prometheus.GaugeValue, truth(runs))
	if !runs {
		return
	}
	m := c.host.Metrics()
	c.groups.update(time.Now(), m)
	c.shown.metrics(to, &m, c.host.NodeID(), c.groups.chosen)
}

// hostShown holds all series of a host that are computed for each collection.
type hostShown struct {
	shownProcess
	host   []series[engine.HostMetrics]
	groups []series[shownGroup]
	queues []series[queue]
	alive  *prometheus.Desc
}

// queue is one that all groups share.
type queue struct{ bytes, limit int }

func queueSeries() []series[queue] {
	return []series[queue]{
		gauge("host_queue_bytes", "Bytes waiting in the queues of all groups.", func(q *queue) float64 { return float64(q.bytes) }),
		gauge("host_queue_limit_bytes", "Limit of millrace_host_queue_bytes. One busy group can fill half of it, two can fill two thirds.",
			func(q *queue) float64 { return float64(q.limit) }),
	}
}

// shownGroup is a group with series of its own.
type shownGroup struct {
	*engine.GroupMetrics
	load  float64
	leads bool
}

func newHostShown(labels prometheus.Labels) hostShown {
	desc := newDescriber(labels)
	return hostShown{
		shownProcess: newShownProcess(desc),
		host:         described(hostSeries(), desc),
		groups:       described(groupSeries(), desc, "group"),
		queues:       described(queueSeries(), desc, "queue"),
		alive:        desc("host_running", "Whether the host is running."),
	}
}

func (s *hostShown) describe(to chan<- *prometheus.Desc) {
	s.shownProcess.describe(to)
	describe(to, s.host)
	describe(to, s.groups)
	describe(to, s.queues)
	to <- s.alive
}

func (s *hostShown) metrics(to chan<- prometheus.Metric, m *engine.HostMetrics, host engine.NodeID, loads map[engine.GroupID]float64) {
	collect(to, s.host, m)
	for name, q := range map[string]queue{
		"intake": {m.Shared.IntakeBytes, m.Bounds.IntakeBytesMax}, "receive": {m.Shared.ReceiveBytes, m.Bounds.ReceiveBytesMax},
		"unapplied": {m.Shared.UnappliedBytes, m.Bounds.UnappliedBytesMax},
		"forwarded": {m.Shared.ForwardedBytes, m.Bounds.ForwardBytesMax}, "taken": {m.Shared.TakenBytes, m.Bounds.ForwardBytesMax},
	} {
		collect(to, s.queues, &q, name)
	}
	for i := range m.Groups {
		g := &m.Groups[i]
		if load, chosen := loads[g.Group]; chosen {
			collect(to, s.groups, &shownGroup{g, load, g.Leader == host}, fmt.Sprint(g.Group))
		}
	}
	s.process(to, m.WAL, m.Transport)
}

func hostSeries() []series[engine.HostMetrics] {
	type m = engine.HostMetrics
	return []series[m]{
		gauge("host_groups", "Groups that are open on the host.", func(m *m) float64 { return float64(m.Open) }),
		gauge("host_led_groups", "Groups that the host leads.", func(m *m) float64 { return float64(m.Led) }),
		gauge("host_leaderless_groups", "Groups of which the host is a member and knows no leader.", func(m *m) float64 { return float64(m.Leaderless) }),
		gauge("host_waiting_bytes", "Size of the proposals and committed entries of all groups that wait for a group's loop or its state machine.",
			func(m *m) float64 { return float64(m.WaitingBytes) }),
		gauge("host_admission_waiting_seconds", "Longest time that a call of any group has been waiting for admission to its log.", func(m *m) float64 {
			longest := time.Duration(0)
			for i := range m.Groups {
				longest = max(longest, m.Groups[i].AdmissionWait)
			}
			return longest.Seconds()
		}),
		gauge("host_commit_waiting_seconds", "Longest time that a group led by the host has had uncommitted entries without committing any.", func(m *m) float64 {
			longest := time.Duration(0)
			for i := range m.Groups {
				longest = max(longest, m.Groups[i].CommitWait)
			}
			return longest.Seconds()
		}),
		counter("host_shed_proposals", "Proposals of all groups that were refused under overload, or whose callers left before their admission, and calls beyond CallsMax.",
			func(m *m) float64 { return float64(m.Total.Shed) }),
		counter("host_stray_messages", "Messages from peers dropped because their group is not open on the host.", func(m *m) float64 { return float64(m.Strays) }),
		counter("host_entries", "Entries of all groups written to the log, in any role.", func(m *m) float64 { return float64(m.Total.Entries) }),
		counter("host_entries_bytes", "Size of those entries.", func(m *m) float64 { return float64(m.Total.Bytes) }),
		counter("host_rounds", "Passes of the loops of all groups.", func(m *m) float64 { return float64(m.Total.Rounds) }),
		counter("host_apply_seconds", "Time that the state machines of all groups took to apply entries.", func(m *m) float64 { return m.Total.ApplyTime.Seconds() }),
	}
}

func groupSeries() []series[shownGroup] {
	type g = shownGroup
	return []series[g]{
		gauge("group_load", "Estimated CPU, disk and state machine time that the group uses, in seconds per second.",
			func(g *g) float64 { return g.load }),
		gauge("group_leads", "Whether the host leads the group.", func(g *g) float64 { return truth(g.leads) }),
		gauge("group_waiting_bytes", "Size of the group's proposals and committed entries that wait for its loop or its state machine.",
			func(g *g) float64 { return float64(g.WaitingBytes) }),
		gauge("group_admission_waiting_seconds", "Time that the group's oldest call has been waiting for admission to the log.",
			func(g *g) float64 { return g.AdmissionWait.Seconds() }),
		counter("group_shed_proposals", "Proposals of the group that were refused under overload, or whose callers left before their admission, and calls beyond CallsMax.",
			func(g *g) float64 { return float64(g.Shed) }),
		counter("group_entries", "Entries of the group written to the log, in any role.", func(g *g) float64 { return float64(g.Entries) }),
		counter("group_entries_bytes", "Size of those entries.", func(g *g) float64 { return float64(g.Bytes) }),
		counter("group_apply_seconds", "Time that the group's state machine took to apply entries.", func(g *g) float64 { return g.ApplyTime.Seconds() }),
	}
}
