// Package metrics exports the state of a node, or of a host with many groups, to Prometheus:
//
//	collector := metrics.NewCollector(&cfg) // before Open, with ClusterID set, and NodeID or Join
//	node, err := engine.Open(cfg, machine)
//	collector.Attach(node)
//	registry.MustRegister(collector)
//
// All names begin with millrace_. testdata/names.txt lists them with type, labels and meaning.
// alerts.yml has alerts for Prometheus, tested by testdata/alerts_test.yml. dashboard.json is a
// dashboard for Grafana, and dashboard_hosts.json one for hosts.
//
// Every series has the labels cluster_id and node_id, so that one registry can hold the collectors
// of several nodes. Bytes of a cluster ID that are not UTF-8 are escaped, as in "\xff". A leader's
// series about its peers also have peer_id, and disappear when it loses the leadership.
//
// Each collection asks the node's loop for one consistent copy of [engine.Metrics] and waits at
// most a second. If the node doesn't answer or has stopped, millrace_node_running is 0 and most
// other series are missing. Events, free space and the scheduler's latency don't depend on the
// loop. A collection waits at most another second for the free space, and leaves it out while the
// disk hangs.
//
// # Hosts with many groups
//
//	collector := metrics.NewHostCollector(&cfg, 10) // before OpenHost
//	host, err := engine.OpenHost(cfg)
//	collector.Attach(host)
//
// The series for the log, network, events and timings are the same as on a node, and appear once
// per host. Totals over all groups begin with millrace_host_. Only the busiest groups have their
// own series, since those of a thousand groups would cost Prometheus more than all the host's other
// series. They begin with millrace_group_ and have the label group.
//
// millrace_group_load compares groups, whether they have many writes, large ones, reads, or a slow
// state machine: see [engine.GroupWork.Cost]. It is the average since the groups were last
// compared, at most every 10 s, so it has a value as soon as the group appears, while rate needs
// two collections. If there are more groups than may be shown, a group appears once it uses 0.1 %
// of a core or disk, and replaces another one, one at a time, once it causes twice as much load.
// The set of series therefore changes slowly, but the next collection always finds the group that
// causes the most load.
//
// # What to watch
//
//   - count by (version) (millrace_build_info): which versions of the engine run, for example
//     during an upgrade. millrace_node_protocol_level: what each node can do.
//     millrace_cluster_protocol_level: what every member needs.
//   - millrace_node_leader_heard is 0: the node can't serve clients. On all nodes: there is no
//     quorum.
//   - A leader's millrace_log_committed_index stands still below millrace_log_last_index: writes
//     are stuck. On hosts, millrace_host_commit_waiting_seconds grows.
//   - rate(millrace_events_total{event="leader-changed"}): 0 in a healthy cluster.
//   - millrace_disk_free_bytes: a node stops when the volume of its log is full.
//   - millrace_last_event_timestamp_seconds{event=~"rejoined|disk-went-back"}: when the node last
//     repaired itself, or saw an older copy of a data directory. These events happen right after a
//     start, so increase() on millrace_events_total misses them.
//   - millrace_disk_waiting_seconds: how long writes have waited for a disk that syncs nothing.
//     millrace_disk_sync_seconds: how long syncs take normally.
//   - millrace_scheduler_latency_seconds: how long goroutines wait for a processor. Waits above 10
//     ms mean that all processors compute, which delays each write several times. All nodes of a
//     process show the same values. Watch the count of such waits, since the many short ones
//     dominate any percentile. The histogram leaves out the time until Go notices a timer or a
//     packet, so writes wait longer than it shows, and an idle node may show nothing.
//   - millrace_peer_lag_entries and millrace_peer_silent_seconds: peers that lag behind, and peers
//     that don't answer.
//   - millrace_peer_apply_behind is 1: that peer's state machine is slow. It still counts towards
//     the quorum, but its reads wait.
//   - millrace_unapplied_entries and millrace_apply_waiting_seconds: whether the state machine
//     keeps up.
//   - millrace_unapplied_bytes / millrace_unapplied_limit_bytes, and the same for intake, receive
//     and forward: how full a queue is. Close to 1, callers wait or are refused.
//   - millrace_admission_waiting_seconds: how long writes wait for admission. If it stays above 0,
//     the leader is saturated.
//   - rate(millrace_refused_proposals_total[1m]): refused proposals, by reason.
//   - On hosts, millrace_host_leaderless_groups above 0: groups that accept no writes. topk(5,
//     millrace_group_load): where the load comes from.
//   - On hosts, millrace_host_queue_bytes / millrace_host_queue_limit_bytes: how full the shared
//     queues are. At 0.5 and above, the busiest group is throttled.
//
// Only programs that import this package depend on github.com/prometheus/client_golang.
//
// Reading order: collector.go; series.go, the exported series; vitals.go, those that need no loop,
// with scheduler.go; host.go and busiest.go, the same for hosts.
package metrics
