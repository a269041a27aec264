package metrics

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

const namespace = "millrace"

// series is a metric computed from a T.
type series[T any] struct {
	name, help string
	value      func(*T) float64
	kind       prometheus.ValueType
	desc       *prometheus.Desc
}

func gauge[T any](name, help string, value func(*T) float64) series[T] {
	return series[T]{name: name, help: help, value: value, kind: prometheus.GaugeValue}
}

func counter[T any](name, help string, value func(*T) float64) series[T] {
	return series[T]{name: name + "_total", help: help, value: value, kind: prometheus.CounterValue}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// labelValue returns s as a label value. Prometheus requires UTF-8, but a cluster ID may contain
// any bytes. Invalid ones are escaped as in Go, so that different clusters keep different labels.
func labelValue(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&b, `\x%02x`, s[0])
		} else {
			b.WriteString(s[:size])
		}
		s = s[size:]
	}
	return b.String()
}

func nodeSeries() []series[engine.Metrics] {
	type m = engine.Metrics
	return []series[m]{
		gauge("node_term", "Highest term in which the node has voted or followed a leader.", func(m *m) float64 { return float64(m.Term) }),
		gauge("node_leader_heard", "Whether the node leads or has recently heard from its leader.", func(m *m) float64 { return truth(m.LeaderHeard) }),
		gauge("node_protocol_level", "Protocol level that the node announces.", func(m *m) float64 { return float64(m.Levels.Node) }),
		gauge("cluster_protocol_level", "Protocol level that every member needs, 0 without a membership.", func(m *m) float64 { return float64(m.Levels.Cluster) }),
		gauge("node_voter", "Whether the node is a voter of the effective membership.", func(m *m) float64 { return truth(m.Voter) }),
		gauge("leader_quorum_age_seconds", "Age of the newest message from this leader that a write quorum has answered; 0 on other nodes.",
			func(m *m) float64 { return m.QuorumAge.Seconds() }),
		counter("elections", "Elections that the node has started.", func(m *m) float64 { return float64(m.Elections) }),

		gauge("log_purged_index", "Last entry that was purged from the log.", func(m *m) float64 { return float64(m.Purged.Index) }),
		gauge("log_snapshot_index", "Last entry in the newest snapshot.", func(m *m) float64 { return float64(m.Snapshot.Index) }),
		gauge("log_applied_index", "Last entry applied to the state machine.", func(m *m) float64 { return float64(m.Applied) }),
		gauge("log_committed_index", "Last entry that the node knows to be committed.", func(m *m) float64 { return float64(m.Commit) }),
		gauge("log_flushed_index", "Last entry that is durable in the node's log.", func(m *m) float64 { return float64(m.Flushed.Index) }),
		gauge("log_last_index", "Last entry in the node's log.", func(m *m) float64 { return float64(m.Last.Index) }),

		gauge("unflushed_entries", "Entries in the log that are not yet durable.", func(m *m) float64 { return float64(m.UnflushedEntries) }),
		gauge("unapplied_entries", "Entries that are committed but not yet applied.", func(m *m) float64 { return float64(m.UnappliedEntries) }),
		gauge("disk_waiting_seconds", "Time since the disk last synced any of the waiting writes; 0 if none are waiting.",
			func(m *m) float64 { return m.DiskWaits.Seconds() }),
		gauge("apply_waiting_seconds", "Minimum time that entries have waited for the state machine; 0 if none are waiting.",
			func(m *m) float64 { return m.ApplyWaits.Seconds() }),

		gauge("intake_bytes", "Size of the proposals waiting for the node's loop.", func(m *m) float64 { return float64(m.IntakeBytes) }),
		gauge("receive_bytes", "Size of the messages from peers waiting for the node's loop.", func(m *m) float64 { return float64(m.ReceiveBytes) }),
		gauge("uncommitted_bytes", "Size of the entries proposed by this leader that are not yet committed.", func(m *m) float64 { return float64(m.UncommittedBytes) }),
		gauge("unflushed_bytes", "Size of the entries written to the log that are not yet durable.", func(m *m) float64 { return float64(m.UnflushedBytes) }),
		gauge("unapplied_bytes", "Size of the entries proposed or committed that are not yet applied.", func(m *m) float64 { return float64(m.UnappliedBytes) }),

		gauge("admission_window_bytes", "Size of the entries that this leader allows between its log and its state machine; it adapts to the measured throughput.",
			func(m *m) float64 { return float64(m.Admission.WindowBytes) }),
		gauge("admission_overloaded", "Whether this leader refuses writes whose deadline can't be met.",
			func(m *m) float64 { return truth(m.Admission.Overloaded) }),
		gauge("admission_waiting_calls", "Blocking and forwarded calls that wait for admission to the log.",
			func(m *m) float64 { return float64(m.Admission.Waiting) }),
		gauge("admission_waiting_seconds", "Time that the oldest of these calls has waited; 0 if none are waiting.",
			func(m *m) float64 { return m.Admission.OldestWait.Seconds() }),
		gauge("admission_deferred_bytes", "Size of the asynchronous proposals that wait for admission to the log.",
			func(m *m) float64 { return float64(m.Admission.DeferredBytes) }),
		counter("admission_delayed_calls", "Calls that were admitted to the log after a wait.",
			func(m *m) float64 { return float64(m.Admission.Delayed) }),
		counter("admission_delay_seconds", "Sum of the waits of these calls.", func(m *m) float64 { return m.Admission.Delay.Seconds() }),

		gauge("forwarded_bytes", "Size of this node's proposals waiting for an answer from the leader.", func(m *m) float64 { return float64(m.ForwardedBytes) }),
		gauge("taken_bytes", "Size of other nodes' proposals waiting for an answer from this node.", func(m *m) float64 { return float64(m.TakenBytes) }),
		gauge("intake_limit_bytes", "Limit of millrace_intake_bytes, above which callers wait or are refused.",
			func(m *m) float64 { return float64(m.Bounds.IntakeBytesMax) }),
		gauge("receive_limit_bytes", "Limit of millrace_receive_bytes, above which messages are dropped.",
			func(m *m) float64 { return float64(m.Bounds.ReceiveBytesMax) }),
		gauge("unapplied_limit_bytes", "Limit of millrace_unapplied_bytes, and of a leader's millrace_unflushed_bytes, above which the node accepts no proposals.",
			func(m *m) float64 { return float64(m.Bounds.UnappliedBytesMax) }),
		gauge("forward_limit_bytes", "Limit of millrace_forwarded_bytes, and of millrace_taken_bytes for each peer, above which proposals wait.",
			func(m *m) float64 { return float64(m.Bounds.ForwardBytesMax) }),

		counter("state_comparisons_agreed", "Records in the log with which the node's state machine agreed; see Config.Compare.",
			func(m *m) float64 { return float64(m.Agreed) }),
		gauge("state_diverged", "1 if the node's state machine differs from the leader's records, or it leads several that do.",
			func(m *m) float64 { return truth(m.Diverged != nil) }),
		gauge("state_withheld", "1 if the node withholds its state because of such a difference.",
			func(m *m) float64 { return truth(m.Withheld) }),
		gauge("rule_version_needed", "Oldest version of the state machine's rules that the node's data needs; 0 on a witness.",
			func(m *m) float64 { return float64(m.RuleVersions.Needed) }),
		counter("proposed_entries", "Entries that the node has proposed as leader.", func(m *m) float64 { return float64(m.Entries) }),
		counter("proposed_frames", "Batches of entries that the node has proposed as leader.", func(m *m) float64 { return float64(m.Frames) }),
		counter("read_rounds", "Rounds of messages that confirmed linearizable reads. Many reads can share a round.", func(m *m) float64 { return float64(m.Reads) }),
		counter("loop_rounds", "Passes of the node's loop, each of which processes everything that waits.", func(m *m) float64 { return float64(m.Loop.Rounds) }),
		counter("loop_wakes", "Times that the node's loop had nothing to do and was woken.", func(m *m) float64 { return float64(m.Loop.Wakes) }),
		counter("cold_reads", "Batches of entries read back from the log for peers.", func(m *m) float64 { return float64(m.ColdReads) }),

		gauge("snapshot_size_bytes", "Size of the newest snapshot.", func(m *m) float64 { return float64(m.Snapshots.NewestBytes) }),
		gauge("snapshot_wanted", "Whether the node needs a snapshot from its leader before it can apply entries.",
			func(m *m) float64 { return truth(m.Snapshots.Wanted) }),
		gauge("snapshot_outgrown", "Whether the log grows faster than the current snapshot is written.",
			func(m *m) float64 { return truth(m.Snapshots.Outgrown) }),
		counter("snapshots_taken", "Snapshots that the node has taken.", func(m *m) float64 { return float64(m.Snapshots.Taken) }),
		counter("snapshots_failed", "Snapshots that failed; the node tries each again.", func(m *m) float64 { return float64(m.Snapshots.Failed) }),
		counter("snapshots_installed", "Snapshots from a leader that replaced the node's log.",
			func(m *m) float64 { return float64(m.Snapshots.Installed) }),
	}
}

func walSeries() []series[wal.Stats] {
	type s = wal.Stats
	return []series[s]{
		counter("wal_commits", "Group commits of the log.", func(s *s) float64 { return float64(s.Batches) }),
		counter("wal_syncs", "Syncs of the log's files.", func(s *s) float64 { return float64(s.Syncs) }),
		counter("wal_ring_syncs", "Syncs of the log's files that went through io_uring.", func(s *s) float64 { return float64(s.RingSyncs) }),
		gauge("wal_direct_writes", "1 if the log bypasses the page cache.", func(s *s) float64 { return truth(s.DirectWrites) }),
		counter("wal_written_bytes", "Bytes written to the log's files.", func(s *s) float64 { return float64(s.BytesWritten) }),
		counter("wal_moved_bytes", "Bytes rewritten in the log's files to free old files.", func(s *s) float64 { return float64(s.MovedBytes) }),
		gauge("wal_live_bytes", "Bytes in the log's files that are still needed.", func(s *s) float64 { return float64(s.LiveBytes) }),
		gauge("wal_dead_bytes", "Bytes in the log's files that are no longer needed and will be freed later.", func(s *s) float64 { return float64(s.DeadBytes) }),
		gauge("wal_segments", "Files of the log.", func(s *s) float64 { return float64(s.Segments) }),
		gauge("wal_memory_bytes", "Size of the newest log entries kept in memory.", func(s *s) float64 { return float64(s.RecentBytes) }),
	}
}

func networkSeries() []series[netio.Stats] {
	type s = netio.Stats
	return []series[s]{
		gauge("network_connections", "Connections to and from peers.", func(s *s) float64 { return float64(s.ConnectionsIn + s.ConnectionsOut) }),
		gauge("network_tls_connections", "Connections to and from peers that use TLS.", func(s *s) float64 { return float64(s.ConnectionsTLS) }),
		counter("network_reconnects", "Connections that replaced an earlier one to the same peer.", func(s *s) float64 { return float64(s.Reconnected) }),
		counter("network_sent_bytes", "Bytes sent to peers.", func(s *s) float64 { return float64(s.BytesOut) }),
		counter("network_received_bytes", "Bytes received from peers.", func(s *s) float64 { return float64(s.BytesIn) }),
		counter("network_sent_messages", "Messages sent to peers.", func(s *s) float64 { return float64(s.MessagesOut) }),
		counter("network_received_messages", "Messages received from peers.", func(s *s) float64 { return float64(s.MessagesIn) }),
	}
}

// peer is a leader's view of one peer.
type peer struct {
	*engine.PeerMetrics
	last float64
}

func peerSeries() []series[peer] {
	return []series[peer]{
		gauge("peer_voter", "Whether the peer is a voter.", func(p *peer) float64 { return truth(p.Voter) }),
		gauge("peer_match_index", "Last entry known to be durable on the peer.", func(p *peer) float64 { return float64(p.Match) }),
		gauge("peer_lag_entries", "Entries in the leader's log that are not known to be durable on the peer.",
			func(p *peer) float64 { return max(0, p.last-float64(p.Match)) }),
		gauge("peer_caught_up", "Whether the peer was sent everything, and its state machine keeps up; some entries may not be acknowledged yet.", func(p *peer) float64 { return truth(p.CaughtUp) }),
		gauge("peer_inflight_bytes", "Size of the entries sent to the peer but not yet acknowledged.", func(p *peer) float64 { return float64(p.InflightBytes) }),
		gauge("peer_window_bytes", "Limit of millrace_peer_inflight_bytes, adapted to the peer.", func(p *peer) float64 { return float64(p.WindowBytes) }),
		gauge("peer_silent_seconds", "Time since the newest message that the peer has answered was sent.", func(p *peer) float64 { return p.Silent.Seconds() }),
		gauge("peer_snapshot", "Whether the peer is so far behind that it needs a snapshot.", func(p *peer) float64 { return truth(p.Snapshot) }),
		gauge("peer_outpaced", "Whether the peer fell behind the log that was kept for it, and has not caught up since.",
			func(p *peer) float64 { return truth(p.Outpaced) }),
		gauge("peer_apply_behind", "Whether committed entries wait for the peer's state machine for longer than an election takes.",
			func(p *peer) float64 { return truth(p.ApplyBehind) }),
		gauge("peer_protocol_level", "Last known protocol level of the peer, 0 for none.", func(p *peer) float64 { return float64(p.Level) }),
		gauge("peer_lost", "Whether the peer has lost entries that it had acknowledged, and is sent nothing more.", func(p *peer) float64 { return truth(p.Lost) }),
	}
}

// reasons are the reasons for refusals, with their counters.
type reasons []struct {
	reason string
	count  func(*engine.Metrics) uint64
}

// refusedProposals had no effect.
var refusedProposals = reasons{
	{"not-leader", func(m *engine.Metrics) uint64 { return m.Refused.NotLeader }},
	{"leadership", func(m *engine.Metrics) uint64 { return m.Refused.Leadership }},
	{"intake-full", func(m *engine.Metrics) uint64 { return m.Refused.IntakeFull }},
	{"forward-full", func(m *engine.Metrics) uint64 { return m.Refused.ForwardFull }},
	{"calls-full", func(m *engine.Metrics) uint64 { return m.Refused.CallsFull }},
	{"too-large", func(m *engine.Metrics) uint64 { return m.Refused.TooLarge }},
	{"overload", func(m *engine.Metrics) uint64 { return m.Refused.Overload }},
	{"abandoned", func(m *engine.Metrics) uint64 { return m.Refused.Abandoned }},
}

// refusedMessages were dropped by the node, not by its transport.
var refusedMessages = reasons{
	{"busy", func(m *engine.Metrics) uint64 { return m.Dropped }},
	{"untrusted", func(m *engine.Metrics) uint64 { return m.Untrusted }},
	{"malformed", func(m *engine.Metrics) uint64 { return m.Malformed }},
	{"vote-mode", func(m *engine.Metrics) uint64 { return m.Disagreed }},
}

// shownProcess holds the series that a node and a host with many groups have in common.
type shownProcess struct {
	wal       []series[wal.Stats]
	network   []series[netio.Stats]
	event     *prometheus.Desc
	lastEvent *prometheus.Desc
	started   *prometheus.Desc
	free      *prometheus.Desc
	troubles  *prometheus.Desc
	build     *prometheus.Desc
	scheduler *prometheus.Desc
}

func newShownProcess(desc describer) shownProcess {
	return shownProcess{
		wal: described(walSeries(), desc), network: described(networkSeries(), desc),
		event: desc("events_total", "Events on the node, by kind.", "event"),
		lastEvent: desc("last_event_timestamp_seconds",
			"Unix time of the latest event of each kind that has occurred. That of rejoined, the last repair, survives restarts.", "event"),
		started:  desc("start_timestamp_seconds", "Unix time at which the node or host was started."),
		free:     desc("disk_free_bytes", "Free space on the volume of the log, and on that of the snapshots.", "volume"),
		troubles: desc("network_troubles_total", "Packets and connections that the transport has dropped, refused or closed, by cause.", "cause"),
		build:    desc("build_info", "1, with the version of the engine as a label.", "version"),
		scheduler: desc("scheduler_latency_seconds",
			"Time that goroutines of the whole process waited for one of Go's processors. One in eight waits is measured."),
	}
}

// shown holds all series of a node that are computed for each collection.
type shown struct {
	shownProcess
	node     []series[engine.Metrics]
	peers    []series[peer]
	alive    *prometheus.Desc
	role     *prometheus.Desc
	messages *prometheus.Desc
	puts     *prometheus.Desc
}

// describer makes the description of a series with variable labels.
type describer func(name, help string, variable ...string) *prometheus.Desc

func newDescriber(labels prometheus.Labels) describer {
	return func(name, help string, variable ...string) *prometheus.Desc {
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "", name), help, variable, labels)
	}
}

func newShown(labels prometheus.Labels) shown {
	desc := newDescriber(labels)
	return shown{
		shownProcess: newShownProcess(desc),
		node:         described(nodeSeries(), desc),
		peers:        described(peerSeries(), desc, "peer_id"),
		alive:        desc("node_running", "Whether the node is running and answers."),
		role:         desc("node_role", "1 for the node's current role, else 0.", "role"),
		messages:     desc("refused_messages_total", "Messages from peers that the node has dropped, by reason.", "reason"),
		puts:         desc("refused_proposals_total", "Proposals that the node has refused, by reason. They had no effect.", "reason"),
	}
}

func described[T any](all []series[T], desc describer, variable ...string) []series[T] {
	for i := range all {
		all[i].desc = desc(all[i].name, all[i].help, variable...)
	}
	return all
}

func describe[T any](to chan<- *prometheus.Desc, all []series[T]) {
	for i := range all {
		to <- all[i].desc
	}
}

func (s *shownProcess) describe(to chan<- *prometheus.Desc) {
	describe(to, s.wal)
	describe(to, s.network)
	to <- s.event
	to <- s.lastEvent
	to <- s.started
	to <- s.free
	to <- s.troubles
	to <- s.build
	to <- s.scheduler
}

func (s *shown) describe(to chan<- *prometheus.Desc) {
	s.shownProcess.describe(to)
	describe(to, s.node)
	describe(to, s.peers)
	for _, d := range []*prometheus.Desc{s.alive, s.role, s.messages, s.puts} {
		to <- d
	}
}

// collect sends the values of all series for v.
func collect[T any](to chan<- prometheus.Metric, all []series[T], v *T, labels ...string) {
	for i := range all {
		to <- prometheus.MustNewConstMetric(all[i].desc, all[i].kind, all[i].value(v), labels...)
	}
}

func (s *shown) running(to chan<- prometheus.Metric, runs bool) {
	to <- prometheus.MustNewConstMetric(s.alive, prometheus.GaugeValue, truth(runs))
}

func (s *shown) metrics(to chan<- prometheus.Metric, m *engine.Metrics) {
	collect(to, s.node, m)
	for _, role := range []engine.Role{engine.RoleLearner, engine.RoleFollower, engine.RoleCandidate, engine.RoleLeader} {
		to <- prometheus.MustNewConstMetric(s.role, prometheus.GaugeValue, truth(m.Role == role), role.String())
	}
	for _, r := range refusedMessages {
		to <- prometheus.MustNewConstMetric(s.messages, prometheus.CounterValue, float64(r.count(m)), r.reason)
	}
	for _, r := range refusedProposals {
		to <- prometheus.MustNewConstMetric(s.puts, prometheus.CounterValue, float64(r.count(m)), r.reason)
	}
	for i := range m.Peers {
		p := peer{&m.Peers[i], float64(m.Last.Index)}
		collect(to, s.peers, &p, fmt.Sprint(p.Node))
	}
	s.process(to, m.WAL, m.Transport)
}

// process sends the version, and the counters of the log and the transport, each of which may be
// nil.
func (s *shownProcess) process(to chan<- prometheus.Metric, log *wal.Stats, network *netio.Stats) {
	to <- prometheus.MustNewConstMetric(s.build, prometheus.GaugeValue, 1, engine.Version())
	if log != nil {
		collect(to, s.wal, log)
	}
	if network != nil {
		collect(to, s.network, network)
		for cause := range netio.CauseEnd {
			to <- prometheus.MustNewConstMetric(s.troubles, prometheus.CounterValue, float64(network.By[cause]), cause.String())
		}
	}
}
