// Package engine embeds a Raft node in a program: it replicates the program's state machine over
// several processes, with its own write-ahead log and network.
//
// A newcomer needs fifteen names:
//
//   - [StateMachine]: the program's state. It applies committed entries.
//   - [Entry]: a committed proposal, with its position in the log.
//   - [Result]: the state machine's result to an entry.
//   - [Config]: the node's ID, cluster, data directory and address. Everything else has a default.
//   - [Open]: starts a node and returns its handle, a [Raft].
//   - [Node]: a member of the cluster, by ID and address.
//   - [NewMembership]: the initial members of a cluster.
//   - [Raft.Initialize]: creates the cluster. Only the first call has an effect. A single node may
//     call it at every start; several nodes call it once, or use [Config].Join.
//   - [Raft.WaitLeader]: waits until a leader is known, and returns it.
//   - [Raft.Propose]: writes, on the leader, and returns the state machine's result.
//   - [Raft.Submit]: with [Proposal].Forward, writes through any node. A cluster of several nodes
//     needs it.
//   - [Raft.EnsureLinearizable]: called before a read, on any node, it makes that read see every
//     earlier write.
//   - [ClassOf]: says what to do about an error: retry, ask the leader, or give up.
//   - [Snapshotter]: a state machine that can be saved. Without it, the log grows forever.
//   - [Raft.Close]: stops the node.
//
// This program is a cluster of one node. It adds 42 to a number on disk each time it runs:
//
//	package main
//
//	import (
//		"context"
//		"errors"
//		"fmt"
//		"log"
//		"strconv"
//		"sync"
//
//		"github.com/millrace/millrace/engine"
//	)
//
//	func main() {
//		if err := run(context.Background(), "data"); err != nil {
//			log.Fatal(err)
//		}
//	}
//
//	// total is the state machine.
//	type total struct {
//		mu  sync.Mutex // Apply and readers run on different goroutines
//		sum int
//	}
//
//	func (t *total) Apply(entries []engine.Entry, results []engine.Result) error {
//		t.mu.Lock()
//		defer t.mu.Unlock()
//		for i, entry := range entries {
//			n, err := strconv.Atoi(string(entry.Data))
//			if err != nil {
//				results[i].Data = []byte("not a number") // an answer; an error would stop every node
//				continue
//			}
//			t.sum += n
//			results[i].Data = []byte("added")
//		}
//		return nil
//	}
//
//	func run(ctx context.Context, dir string) error {
//		state := new(total)
//		node, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "totals", Dir: dir, Listen: "127.0.0.1:0"}, state)
//		if err != nil {
//			return err
//		}
//		defer node.Close()
//		members := engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})
//		if err := node.Initialize(ctx, members); err != nil && !errors.Is(err, engine.ErrInitialized) {
//			return err
//		}
//		if _, err := node.WaitLeader(ctx); err != nil {
//			return err
//		}
//		result, err := node.Propose(ctx, []byte("42"))
//		if err != nil {
//			return err
//		}
//		if _, err := node.EnsureLinearizable(ctx); err != nil {
//			return err
//		}
//		state.mu.Lock()
//		defer state.mu.Unlock()
//		fmt.Printf("%s: the total is %d\n", result.Data, state.sum)
//		return nil
//	}
//
// Most functions have an example among the tests, named after them, such as ExampleRaft_ProposeOnce
// in example_session_test.go. Directory examples/kv has a three-process key-value store, with an
// HTTP API, sessions and metrics. Command engine/millrace operates running clusters that serve
// package engine/admin, examines the data of stopped nodes, and recovers a cluster that has lost
// its quorum. docs/design.md explains how the protocol differs from the Raft paper, and has a
// glossary.
//
// # Several nodes
//
// Run one node in each process, with the same [Config].ClusterID and a different NodeID, and give
// each a fixed address in [Config].Listen. Pass all of them to NewMembership, and the same
// membership to each call of Initialize. Nodes that don't call it learn the membership from the
// others. [ParseNodes] reads the nodes from a flag.
//
// Initialize doesn't wait for nodes that are down. If most nodes have lost their disks while those
// with the data are down, calling it at the next start creates an empty cluster. Nodes that use
// [Config].Join wait for the others instead.
//
// To add a node later, open it in the same way and call [Raft.ChangeMembership] on the leader;
// don't initialize it. A node that was initialized by mistake forms a separate cluster, and the
// leader sends it nothing. [AddVoter] then fails with an [OtherClusterError]. [AddLearner] doesn't
// wait for the node, so in that case [Raft.WaitCaughtUp] returns the error.
//
// Connections beyond loopback require [Config].TLS, with a certificate for each node, or
// [Config].Insecure. netio/README.md explains how to create and rotate certificates.
//
// # Joining
//
// With [Config].Join, nodes discover their cluster automatically. Every machine runs the same code
// at every start, and calls neither Initialize nor ChangeMembership:
//
//	node, err := engine.Open(engine.Config{
//		ClusterID: "orders", Dir: "data", Listen: ":7001", Insecure: true,
//		Join:       []string{"node-1:7001", "node-2:7001", "node-3:7001"}, // all nodes, this one too
//		JoinExpect: 3,                                                     // new nodes that form the first cluster
//	}, stateMachine)
//	...
//	leader, err := node.WaitLeader(ctx)
//
// A node generates a random ID and stores it in Dir. Until the node belongs to a cluster, its log,
// [Raft.Ready] and the error of [Raft.WaitLeader] say what it is waiting for. A machine whose disk
// is lost starts with an empty directory and takes its old place under a new ID. Members that all
// come back at other addresses find each other again. To make the cluster smaller, call
// ChangeMembership with [Remove]: a removed node does not rejoin automatically. To bring it back,
// empty its directory.
//
// In Kubernetes, use a StatefulSet whose headless Service has publishNotReadyAddresses, since no
// node is ready before there is a cluster. Set [Config].Advertise to the name of the pod, and Join
// to the names of all pods. The name of the Service is not enough: it omits pods that are down, so
// new nodes can't tell whether those pods have data, and won't form a cluster.
//
// Nodes that join later become voters too. Every write waits for a majority of the voters, so keep
// at most seven voters, and make the other nodes learners by calling ChangeMembership with
// [Demote]. They remain learners, even if they lose their disk.
//
// # Writing
//
// [Raft.Propose] returns once a quorum has the entry on disk and this node's state machine has
// applied it. [Raft.ProposeBatch] writes several entries in one call, and [Raft.ProposeAsync] calls
// a function instead of waiting.
//
// On any node but the leader, all three return a [NotLeaderError] that names the leader, while
// [Raft.Submit] with [Proposal].Forward forwards the write to it. Submit can also report when an
// entry is committed, before it is applied. Like [Raft.ProposeIf], it can make a write conditional
// on a given leadership.
//
// # Writing a lot
//
// All writes that wait share a batch and its sync, so throughput grows with the writes in flight.
// With hundreds of them, waking a goroutine for each answer takes a large part of the time.
// ProposeAsync avoids that. A writer that needs each answer before its next write makes that write
// in the callback:
//
//	var next func(engine.Result, error)
//	next = func(_ engine.Result, err error) {
//		if err != nil || len(commands) == 0 {
//			done <- err
//			return
//		}
//		command := commands[0]
//		commands = commands[1:]
//		if err := node.ProposeAsync(command, next); err != nil {
//			done <- err
//		}
//	}
//	next(engine.Result{}, nil)
//
// A server proposes where it reads a request, and queues the answer in the callback, which must not
// wait for the socket. On an event loop of github.com/panjf2000/gnet, that is:
//
//	for line := range bytes.Lines(received[:whole]) {
//		err := s.node.ProposeAsync(bytes.TrimSpace(line), func(r engine.Result, err error) {
//			c.AsyncWrite(fmt.Appendf(nil, "%q %v\n", r.Data, err), nil)
//		})
//		if err != nil { // an answer now would overtake those to earlier lines
//			return gnet.Close
//		}
//	}
//
// The examples of [Raft.ProposeAsync] have the rest, including a limit for gnet's buffers. An
// event loop is faster than a goroutine for each connection only with thousands of them. Either way,
// a connection with one request at a time costs more in system calls than its write does, so let
// clients send many at once.
//
// # Overload
//
// A leader appends only as much as it can commit and apply in about 200 ms, plus the time that a
// lone write takes. It measures that itself, so there is nothing to tune. Other writes wait in front
// of the log, in order of arrival, including those that other nodes forward. Give every write a
// deadline, and pass refusals on to your clients:
//
//	ctx, cancel := context.WithTimeout(request.Context(), time.Second)
//	defer cancel()
//	result, err := node.Propose(ctx, command)
//	if engine.ClassOf(err) == engine.ClassRetry {
//		http.Error(w, err.Error(), http.StatusServiceUnavailable) // nothing was written
//		return
//	}
//
// A write whose context ends while it waits is never appended, and [FateOf] reports it as not done.
// Once writes miss their deadlines because of a standing backlog, the leader refuses those that would
// be late with an [OverloadError], most of them at once. The rest are answered in time, at the
// cluster's full capacity, if deadlines allow at least 100 ms more than a lone write takes. Writes
// without a deadline are never refused; they wait.
//
// [Raft.ProposeAsync] does not wait. The leader holds its proposals in memory, in their order, and
// returns a [BusyError] only beyond [Config].UnappliedBytesMax and IntakeBytesMax. When writes have
// been waiting for admission for about 200 ms, blocking calls take turns with these proposals, so an
// import does not hold up other callers. A later Propose can then overtake them, even from the same
// goroutine: call [Raft.Barrier] to wait for them.
//
// A forwarded write has its deadline with it, and ForwardTimeout if that is earlier. It may wait on
// its own node, and then on the leader. If its caller cancels it there, or the leader has a protocol
// level below 3, its outcome is unknown.
//
// [Metrics].Admission shows the waiting time, and [Metrics].Refused the refusals.
//
// # Reading
//
// The program reads its own state machine. To control how fresh the state is, it first calls one of
// these:
//
//   - [Raft.EnsureLinearizable], on any node: every write that was acknowledged before the call is
//     visible. All waiting readers share one round trip to a quorum.
//   - [Raft.LeaseRead], on the leader: the same without a round trip, if clocks are reliable; see
//     [Config].LeaseReads.
//   - [Raft.ReadStale], on any node: the state is at most as old as the caller allows. Most calls
//     need no round trip.
//   - [Raft.ReadIndex], on any node: returns the index that an external reader must wait for.
//   - [Raft.Barrier], on the leader: waits until every entry in its log so far is applied.
//
// # Sessions
//
// If the response to a write is lost, the write may or may not have happened. A [Session] makes
// retries safe: each of its commands takes effect once, no matter how often it is sent.
//
//   - [Raft.OpenSession] opens one. [Session.Do] writes, and retries the command until it has a
//     result. If the session was opened with [Forwarding], it also retries on the next leader.
//     [ResumeSession] continues a session in another process.
//   - [Raft.ProposeOnce] is for servers. Each client keeps a session ID and numbers its commands;
//     it can then retry a request on any server, and the servers store nothing about their clients.
//
// A server that handles concurrent requests keeps a pool of sessions, and uses each for one command
// at a time. Concurrent commands of one session share its result cache, limited by
// [Config].SessionBytesMax, and may lose results when a leader fails. Keep the total size of all
// pools below [Config].SessionsMax, or active sessions are evicted. After a [SessionExpiredError],
// open a new session; whether the refused command took effect in an earlier attempt is unknown.
//
// # Time
//
// A state machine can't read a clock, since each node would read a different time. With
// [Config].EntryTime, every [Entry] has a Time, which comes from the leader's clock, is the same on
// all nodes, and never decreases. That is enough to implement leases, timeouts and expiry. A client
// holds this lock for ten seconds, or longer if it renews it:
//
//	type lock struct {
//		holder string
//		until  time.Time
//	}
//
//	func (l *lock) Apply(entries []engine.Entry, results []engine.Result) error {
//		for i, entry := range entries {
//			if client := string(entry.Data); client == l.holder || !entry.Time.Before(l.until) {
//				l.holder, l.until = client, entry.Time.Add(10*time.Second)
//			}
//			results[i].Data = []byte(l.holder)
//		}
//		return nil
//	}
//
// Here an expired lease matters only when another client asks for the lock. To act on expiry even
// when nobody writes, also implement [Ticker]:
//
//	func (l *lock) Tick(entry engine.Entry) error {
//		if !entry.Time.Before(l.until) {
//			l.holder = ""
//		}
//		return nil
//	}
//
// Tick is called only once per EntryTime interval, so Apply must still check deadlines.
//
// To test such a state machine, call Apply with entries of any time, or see Testing below.
//
// # Membership
//
// [Raft.ChangeMembership] makes any number of edits in one step: [AddVoter], [AddLearner],
// [Promote], [Demote], [Remove], [ReplaceVoters], [SetNode], [SetQuorum], [SetConfigs], and the
// condition [IfMembership]. [Raft.Membership] returns the current membership, and
// [Raft.WaitCaughtUp] waits for learners.
//
// A removed node detects its removal, even if it was down at the time: [EventRemoved] reports it,
// and calls that need a leader return a [RemovedError].
//
// [Raft.TransferLeadership] makes another node the leader. [Trigger.Elect] starts an election,
// [Raft.ForgetLeader] lets followers vote before their leader has timed out, and [Raft.SetSwitches]
// turns parts of the protocol off.
//
// # Snapshots
//
// Implement [Snapshotter]. For the program above:
//
//	func (t *total) Snapshot() (engine.SnapshotSource, error) { return captured(strconv.Itoa(t.sum)), nil }
//
//	func (t *total) Restore(r io.Reader) error {
//		text, err := io.ReadAll(r)
//		if err != nil {
//			return err
//		}
//		t.mu.Lock()
//		defer t.mu.Unlock()
//		t.sum, err = strconv.Atoi(string(text))
//		return err
//	}
//
//	// captured is a total at the moment of its snapshot.
//	type captured string
//
//	func (c captured) WriteTo(w io.Writer) (int64, error) {
//		n, err := io.WriteString(w, string(c))
//		return int64(n), err
//	}
//
//	func (c captured) Close() error { return nil }
//
// Nodes then take snapshots according to [Config].Snapshot, purge the log according to
// [Config].Keep, and send a snapshot to any node that is too far behind. [Trigger.Snapshot] and
// [Trigger.Purge] take a snapshot and purge on demand. A state machine that persists its own state,
// such as a database, implements [OnDisk].
//
//   - Backup: [Raft.Export] writes the state to a directory, which [OpenExport] reads. [Import]
//     creates a new cluster from it, and [Raft.Restore] loads it into a running one.
//   - If most nodes are permanently lost, [Recover] creates a new cluster from the data of a
//     surviving node.
//   - [Raft.ReadLog] reads the entries that the log still holds.
//
// Every node must reach the same state. [Config].Compare makes nodes verify this: a node that
// differs from all others, for example because it runs another version of the program, stops with a
// [DivergedError].
//
// # Testing
//
// Package engine/storagetest tests state machines and custom logs. Its function Simulate runs a
// state machine in a thousand simulated clusters, whose nodes crash, restart and load snapshots,
// and compares the results of all nodes. Here it tests a queue of jobs. A worker leases a job for
// some seconds; if it doesn't complete the job by then, another worker gets it. Nodes that run it
// need [Config].EntryTime.
//
//	type queue struct{ jobs []job }
//
//	type job struct {
//		Name  string
//		Until time.Time // end of its lease
//	}
//
//	func (q *queue) Apply(entries []engine.Entry, results []engine.Result) error {
//		for i, entry := range entries {
//			results[i].Data = []byte(q.do(string(entry.Data), entry.Time))
//		}
//		return nil
//	}
//
//	func (q *queue) do(command string, now time.Time) string {
//		var name string
//		var seconds int
//		is := func(format string, values ...any) bool {
//			n, _ := fmt.Sscanf(command, format, values...)
//			return n == len(values)
//		}
//		switch {
//		case is("enqueue %s", &name):
//			q.jobs = append(q.jobs, job{Name: name})
//			return "enqueued"
//		case is("lease %d", &seconds):
//			for i := range q.jobs {
//				if j := &q.jobs[i]; !now.Before(j.Until) { // it was never leased, or the lease has expired
//					j.Until = now.Add(time.Duration(seconds) * time.Second)
//					return j.Name
//				}
//			}
//			return "no job"
//		case is("complete %s", &name):
//			q.jobs = slices.DeleteFunc(q.jobs, func(j job) bool { return j.Name == name })
//			return "completed"
//		}
//		return "unknown command"
//	}
//
//	func (q *queue) Snapshot() (engine.SnapshotSource, error) {
//		state, err := json.Marshal(q.jobs)
//		return captured(state), err
//	}
//
//	func (q *queue) Restore(r io.Reader) error {
//		state, err := io.ReadAll(r)
//		if err != nil {
//			return err
//		}
//		q.jobs = nil
//		return json.Unmarshal(state, &q.jobs)
//	}
//
//	func TestQueue(t *testing.T) {
//		storagetest.Simulate(t, storagetest.Simulation{
//			New:     func() engine.StateMachine { return new(queue) },
//			Command: drawCommand,
//		})
//	}
//
//	func drawCommand(r *rand.Rand) []byte {
//		commands := []string{"enqueue a", "enqueue b", "lease 30", "lease 60", "complete a", "complete b"}
//		return []byte(commands[r.IntN(len(commands))])
//	}
//
// If the field Until were called until, encoding/json would leave it out of snapshots. The test
// then fails within seconds:
//
//	Restore must load everything that the state had at Snapshot, and keep nothing else.
//	   1  08:00:01.163  enqueue a -> "enqueued"
//	   2  08:00:01.163  lease 30 -> "a"
//	      node 2 loads the snapshot that node 1 took here
//	   3  08:00:01.306  lease 30
//	      node 1, at 08:00:01.323: "no job"
//	      node 2, at 08:00:01.958: "a"
//	To repeat this, set Simulation.Seed to 28.
//
// # Several groups
//
// A group applies its writes sequentially, to one state machine. A program that needs more
// throughput can shard its state across several groups, which [OpenHost] runs in the same
// processes:
//
//	host, err := engine.OpenHost(engine.HostConfig{Config: cfg})
//	...
//	shard, err := host.Open(group, engine.GroupConfig{}, stateMachine) // a [Raft], used as above
//
// With [Config].Join, a host joins the groups that it opens, or forms them with the others.
// JoinExpect is then the initial number of hosts in each group. A host that lost its disk takes its
// old place in the groups that it opens again. Without Join, call [Raft.Initialize] for each group,
// with the same members on all hosts, and replace a lost host with [Raft.ChangeMembership] or the
// millrace command.
//
// A program that has used [Open] so far finds its state in group 1. Its nodes can become hosts one
// at a time, while they serve clients. Open other groups only after all nodes are hosts.
//
// # Observability
//
// [Config].Logger receives log records for operators; docs/logs.md lists the levels and attributes.
// Package engine/metrics exports a node to Prometheus, and engine/tracing turns writes into
// OpenTelemetry spans. Package engine/health makes HTTP handlers from [Raft.Ready], for load
// balancers, and [Raft.Alive], for process managers.
//
//   - [Raft.Metrics] returns a consistent view of the node's state. [Watch] follows one of its
//     values, and [Raft.Wait] waits for a [Condition]. [Raft.Inspect] exposes the internal state of
//     the protocol.
//   - [Raft.OnLeader] runs a function for as long as this node leads. [Raft.OnLeaderChange] and
//     [Raft.Events] report changes.
//   - [Config].Stages receives the time that writes spend in each [Stage], for histograms.
//   - [Host.Metrics] finds the busiest of many groups, and [Host.Events] reports changes in all of them.
//
// # Errors
//
// [ClassOf] says what to do about an error, and [FateOf] whether the call took effect.
// docs/errors.md lists both for every error. Most programs need only this loop around a write:
//
//	func write(ctx context.Context, node *engine.Raft, data []byte) (engine.Result, error) {
//		for {
//			result, err := node.Submit(ctx, engine.Proposal{Data: data, Forward: true})
//			switch engine.ClassOf(err) {
//			case engine.ClassRetry, engine.ClassLeader:
//				select {
//				case <-time.After(20 * time.Millisecond):
//				case <-ctx.Done(): // the next call returns the context's error
//				}
//			default:
//				return result, err
//			}
//		}
//	}
//
// The loop retries a call only if the retry may succeed and can't take effect twice. If the leader
// crashes, pending calls therefore return an [UnknownError]. To avoid handling that error, open a
// session with [Forwarding] and write with [Session.Do].
//
// A node that can't continue stops itself, for example when its disk fails: [Raft.Done] is closed,
// and [Raft.Err] says why.
//
// # Closing
//
// [Raft.Close] waits up to [Config].CloseTimeout for accepted proposals to complete, and then
// closes the log. A leader first transfers its leadership, which spares the others an election. If
// no other node can lead, or [Config].NoTransferOnClose is set, it resumes its leadership if it is
// reopened before another leader is elected.
//
// # Guarantees
//
//   - A write returns a result only after a quorum has flushed its entry to disk, and this node has
//     applied it.
//   - Votes and acknowledgements are sent only after they are durable. A leader sends entries while
//     it is still writing them to its own disk (Raft thesis 10.2.1), and a quorum of other nodes
//     can commit them before that disk has finished.
//   - Every accepted write gets exactly one response. If its outcome is unknown, the response is an
//     [UnknownError].
//   - A command of a [Session] takes effect at most once, whichever nodes it is sent to, including
//     after restarts and snapshots. A retried command gets the original result, or an error that
//     says what is known.
//   - If its log or state machine fails, a node stops and acknowledges nothing that may not be on
//     disk.
//   - Every queue is bounded in bytes, by a field of [Config].
//   - [Raft.ChangeMembership] returns once the new membership is committed and applied here. A new
//     voter can't delay commits, since it remains a learner until it has caught up.
//   - A leadership transfer loses no accepted write: the next leader commits what is in the log,
//     and a write that was still waiting is rejected with an error that names that leader.
package engine
