// Package engine embeds a Raft node in a program: it replicates the program's state machine over several processes, with its own
// write-ahead log and network.
//
// A newcomer needs fifteen names:
//
//   - [StateMachine]: the program's state. It applies committed entries.
//   - [Entry]: a committed proposal, with its position in the log.
//   - [Result]: the state machine's answer to an entry.
//   - [Config]: the node's ID, cluster, data directory and address. Everything else has a default.
//   - [Open]: starts a node and returns its handle, a [Raft].
//   - [Node]: a member of the cluster, by ID and address.
//   - [NewMembership]: the members that a cluster begins with.
//   - [Raft.Initialize]: creates the cluster. Only the first call has an effect, so a program may call it at every start; but see
//     Joining below, which is safer for a cluster of several nodes.
//   - [Raft.WaitLeader]: waits until a leader is known, and returns it.
//   - [Raft.Propose]: writes, on the leader, and returns the state machine's answer.
//   - [Raft.Submit]: with [Proposal].Forward, writes through any node. A cluster of several nodes needs it.
//   - [Raft.EnsureLinearizable]: called before a read, on any node, it makes that read see every earlier write.
//   - [ClassOf]: what to do about an error: repeat the call, ask the leader, or give up.
//   - [Snapshotter]: a state machine that can be saved. Without it the log grows for ever.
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
// Most functions have an example among the tests, named after them, such as ExampleRaft_ProposeOnce in example_session_test.go.
// Folder examples/kv holds a key-value store of three processes, with an HTTP API, sessions and metrics. Command engine/millrace
// operates running clusters that serve package engine/admin, examines the data of stopped nodes, and recovers a cluster that has lost its quorum.
//
// # Several nodes
//
// Run one node in each process, with the same [Config].ClusterID and a different NodeID, and give each a fixed address in
// [Config].Listen. Pass all of them to NewMembership, and the same membership to each call of Initialize. Nodes that don't call it
// learn the membership from the others. [ParseNodes] reads the nodes from a flag.
//
// Initialize doesn't wait for nodes that are down. If most nodes have lost their disks while those with the data are down, a call at
// the next start begins an empty cluster. Nodes that use Joining, below, wait for the others instead.
//
// To add a node later, open it in the same way and call [Raft.ChangeMembership] on the leader; don't initialize it. A node that
// was initialized by mistake has a cluster of its own, and the leader sends it nothing: [AddVoter] then fails with an
// [OtherClusterError], while after [AddLearner], which doesn't wait for the node, [Raft.WaitCaughtUp] does.
//
// Connections beyond loopback require [Config].TLS, with a certificate for each node, or [Config].Insecure. README.md in folder
// netio tells how to make and replace certificates.
//
// # Joining
//
// With [Config].Join, nodes find their cluster by themselves. Every machine runs the same program at every start, and it calls
// neither Initialize nor ChangeMembership:
//
//	node, err := engine.Open(engine.Config{
//		ClusterID: "orders", Dir: "data", Listen: ":7001", Insecure: true,
//		Join:       []string{"node-1:7001", "node-2:7001", "node-3:7001"}, // all nodes, this one too
//		JoinExpect: 3,                                                     // new nodes that form the first cluster
//	}, stateMachine)
//	...
//	leader, err := node.WaitLeader(ctx)
//
// A node draws its ID and keeps it in Dir. Until the node belongs to a cluster, its log, [Raft.Ready] and the error of
// [Raft.WaitLeader] say what it waits for. A machine whose disk is lost starts with an empty directory and takes its old place under a
// new ID. Members that all come back at other addresses find each other again. To make the cluster smaller, call ChangeMembership with
// [Remove]: a removed node does not join again by itself. To bring it back, empty its directory.
//
// In Kubernetes, use a StatefulSet whose headless Service has publishNotReadyAddresses, since no node is ready before there is a cluster.
// Set [Config].Advertise to the name of the pod, and Join to those of all pods: the name of the Service lacks the pods that are down, so new
// nodes could not tell whether those have the data, and begin no cluster.
//
// Nodes that join later become voters too. Every write waits for a majority of the voters, so of more than seven machines let the
// others be learners: call ChangeMembership with [Demote]. They remain learners, even if they lose their disk.
//
// # Writing
//
// [Raft.Propose] returns once a quorum has the entry on disk and this node's state machine has applied it. [Raft.ProposeBatch]
// writes several entries in one call, and [Raft.ProposeAsync] calls a function instead of waiting.
//
// On a node that doesn't lead, all three return a [NotLeaderError] that names the leader, while [Raft.Submit] with
// [Proposal].Forward sends the write there. Submit can also report when an entry is committed, before it is applied, and write
// only while a given leader still leads, as does [Raft.ProposeIf].
//
// # Reading
//
// The program reads its own state machine. To choose how recent that is, it first calls one of these:
//
//   - [Raft.EnsureLinearizable], on any node: every write that was answered before the call is visible. All waiting readers
//     share one round trip to a quorum.
//   - [Raft.LeaseRead], on the leader: the same without a round trip, if clocks are reliable; see [Config].LeaseReads.
//   - [Raft.ReadStale], on any node: the state is at most as old as the caller allows. Most calls need no round trip.
//   - [Raft.ReadIndex], on any node: returns the index that a reader elsewhere has to wait for.
//   - [Raft.Barrier], on the leader: waits until every entry in its log so far is applied.
//
// # Sessions
//
// If the answer to a write is lost, the write may or may not have happened. A [Session] makes it safe to repeat: each of its
// commands takes effect once, however often it is sent.
//
//   - [Raft.OpenSession] opens one. [Session.Do] writes, and repeats the command until it is answered, on the next leader too
//     if the session was opened with [Forwarding]. [ResumeSession] continues a session in another process.
//   - [Raft.ProposeOnce] is for servers. Each client keeps a session ID and numbers its commands; it can then repeat a request
//     to any server, while the servers store nothing about their clients.
//
// A server with parallel requests keeps a pool of sessions, and uses each for one command at a time. Parallel commands of one session share
// the room for its answers, [Config].SessionBytesMax, and may lose some when a leader fails. Keep all pools together below
// [Config].SessionsMax, or sessions in use are evicted. After a [SessionExpiredError], open a new session; whether the refused command took
// effect in an earlier attempt is unknown.
//
// # Time
//
// A state machine can't read a clock, since each node would read another time. With [Config].EntryTime, every [Entry] has a Time, which is that of
// the leader's clock, the same on all nodes, and never goes back. Leases, time-outs and expiry need nothing else. This is a lock that a client
// holds for ten seconds, or longer if it asks again:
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
// Here a lease that has ended matters only once somebody else asks. If something must happen when it ends, although nobody writes, the state
// machine also implements [Ticker]:
//
//	func (l *lock) Tick(entry engine.Entry) error {
//		if !entry.Time.Before(l.until) {
//			l.holder = ""
//		}
//		return nil
//	}
//
// Tick is called once in every EntryTime, so Apply must check the deadlines in between.
//
// To test such a state machine, call Apply with entries of any time, or see Testing below.
//
// # Membership
//
// [Raft.ChangeMembership] makes any number of edits in one step: [AddVoter], [AddLearner], [Promote], [Demote], [Remove],
// [ReplaceVoters], [SetNode], [SetQuorum], [SetConfigs], and the condition [IfMembership]. [Raft.Membership] returns the
// current membership, and [Raft.WaitCaughtUp] waits for learners.
//
// A removed node learns of its removal by itself, even if it was down at the time: [EventRemoved] reports it, and calls that
// need a leader return a [RemovedError].
//
// [Raft.TransferLeadership] makes another node the leader. [Trigger.Elect] starts an election, [Raft.ForgetLeader] lets
// followers vote before their leader has timed out, and [Raft.SetSwitches] turns parts of the protocol off.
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
// Nodes then take snapshots while they run, as [Config].Snapshot says, purge the log behind them, as [Config].Keep says, and
// send a snapshot to any node that is too far behind. [Trigger.Snapshot] and [Trigger.Purge] do so at once. A state machine
// that stores its state itself, such as a database, implements [OnDisk].
//
//   - Backup: [Raft.Export] writes the state to a directory, which [OpenExport] reads. [Import] creates a new cluster from it,
//     and [Raft.Restore] loads it into a running one.
//   - If most nodes are lost for good, [Recover] creates a new cluster from the data of one that is left.
//   - [Raft.ReadLog] reads the entries that the log still holds.
//
// Every node must reach the same state. [Config].Compare makes nodes check that: one that differs from all others, for example
// because it runs another version of the program, stops with a [DivergedError].
//
// # Testing
//
// Package engine/storagetest tests state machines, and logs of your own. Its function Simulate runs a state machine in a thousand simulated
// clusters, whose nodes crash, start again and load snapshots, and compares the answers of all nodes. Here it tests a queue of jobs. A worker
// leases a job for some seconds; if it doesn't complete the job by then, another worker gets it. Nodes that run it need [Config].EntryTime.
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
// If the field Until were called until, encoding/json would leave it out of snapshots. The test then fails within seconds:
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
// One group applies its writes one after the other, to one state machine. A program that needs more can split its state by key into
// several groups, which [OpenHost] runs in the same processes:
//
//	host, err := engine.OpenHost(engine.HostConfig{Config: cfg})
//	...
//	shard, err := host.Open(group, engine.GroupConfig{}, stateMachine) // a [Raft], used as above
//
// With [Config].Join, a host joins the groups that it opens, or forms them with the others. JoinExpect is then how many hosts each group begins
// with. A host that lost its disk takes its old place in the groups that it opens again. Without Join, call [Raft.Initialize] for each group, with
// the same members on all hosts, and replace a lost host by [Raft.ChangeMembership] or command millrace.
//
// A program that has used [Open] so far finds its state in group 1. Its nodes can become hosts one after the other, while they serve
// clients. Open other groups once all of them are.
//
// # Observability
//
// [Config].Logger receives what an operator should know; docs/logs.md lists the levels and attributes. Package engine/metrics
// exports a node to Prometheus, and engine/tracing turns writes into OpenTelemetry spans. Package engine/health makes HTTP handlers
// from [Raft.Ready], for load balancers, and [Raft.Alive], for process managers.
//
//   - [Raft.Metrics] returns the node's state at one moment. [Watch] follows a value in it, and [Raft.Wait] waits for a
//     [Condition]. [Raft.Inspect] looks at the protocol's own state.
//   - [Raft.OnLeader] runs a function for as long as this node leads. [Raft.OnLeaderChange] and [Raft.Events] report changes.
//   - [Config].Stages receives the time that writes spend in each [Stage], for histograms.
//   - [Host.Metrics] finds the busiest of many groups, and [Host.Events] reports changes in all of them.
//
// # Errors
//
// [ClassOf] says what to do about an error, and [FateOf] whether the call took effect. docs/errors.md lists both for every error.
// Most programs need only this loop around a write:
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
// It repeats a call only if that may succeed and can't take effect twice. So if the leader crashes, waiting calls return an [UnknownError]. To
// survive that without handling it, open a session with [Forwarding], and write by [Session.Do].
//
// A node that can't continue stops by itself, for example when its disk fails: [Raft.Done] is closed, and [Raft.Err] says why.
//
// # Closing
//
// [Raft.Close] answers what the node has accepted, for up to [Config].CloseTimeout, and closes the log. A leader first
// transfers its leadership, which spares the others an election. If no other node can lead, or [Config].NoTransferOnClose is
// set, it resumes its leadership if it is opened again before another leader is elected.
//
// # Guarantees
//
//   - A write is answered with a result only after a quorum has flushed its entry to disk, and this node has applied it.
//   - Votes and acknowledgements are sent only after they are durable. A leader sends entries while its own disk still writes
//     them (Raft thesis 10.2.1), and a quorum of other nodes can commit them before that disk has finished.
//   - Every accepted write is answered exactly once. If its outcome is unknown, the answer is an [UnknownError].
//   - A command of a [Session] takes effect at most once, whichever nodes it is sent to, including after restarts and
//     snapshots. A repeated command gets the first answer, or an error that says what is known.
//   - After an error of its log or state machine, a node stops and acknowledges nothing that may not be on disk.
//   - Every queue is bounded in bytes, by a field of [Config].
//   - [Raft.ChangeMembership] returns once the new membership is committed and applied here. A new voter can't delay commits,
//     since it remains a learner until it has caught up.
//   - A transfer of leadership loses no accepted write: the next leader commits what is in the log, and a write that was still
//     waiting is refused with the name of that leader.
package engine
