// Package simulation tests the engine; programs reach it through package storagetest. It
// runs whole clusters in one goroutine, under faults drawn from a seed, and checks after every
// event that Raft's guarantees hold. It runs the real code of engine/consensus, codec, pipeline,
// wal and the internal packages of engine: every message is encoded and decoded, and logs and
// snapshots are files in memory. Nodes are opened, started and closed by the same steps as real
// ones. It replaces only time, the network, the disk, and the goroutines of package engine.
//
//	seed --> shape, faults, clients          heap of events by (virtual time, sequence)
//	                                             |
//	   clients ---> node 1 --- lanes --- network: lose, repeat, delay, cut, damage --- lanes --- node 2 ...
//	                  |                                                                  |
//	          member, snapshots, state machine                                           |
//	                  | tap ------> ghost: the expected contents of the log              |
//	               wal.Log                        |                                    wal.Log
//	                  |                        checker: after every event                |
//	          disk: hang, fail, fill up, lose power in a write                          disk
//
// Up to four groups share the hosts: their disks, logs, clocks and connections. Each group has its
// own members, clients, administrators, ghost and checker.
//
// # Use
//
//	go test -timeout 0 ./engine/internal/simulation -run Seeds -seeds 20000 -first 1000 -v
//	go test -timeout 0 ./engine/internal/simulation -run Seeds -seeds 1000 -groups -1 -v
//	go test -timeout 0 ./engine/internal/simulation -run 'Seeds$' -seeds 1000 -ondisk -v
//	go test -timeout 0 ./engine/internal/simulation -run 'Seeds$' -seeds 1000 -lasting -v
//	go test ./engine/internal/simulation -run Planted -planted all -v
//
// A failing seed prints the command that repeats it, and one for a smaller run that fails too
// ([Shrink]). Add -steps to print every message, and -tags invariants for the core's own checks.
// -workers seeds run in parallel, by default one per processor.
//
// The second command runs two to four groups on the same hosts. The third gives all nodes a state
// machine that keeps its own state, may sync in the background, and loses unsynced changes when it
// restarts. The fourth has the second ending. testdata/planted contains bugs as text replacements.
// The last command builds each with
// go test -overlay and reports after how many seeds it is found. A bug outside the simulator's
// reach names the test that finds it instead.
//
// Package storagetest runs users' state machines here ([Tested]), in small clusters with fewer
// faults.
//
// # What a run checks
//
// After every event:
//
//   - Leaders: one per leader id (term, node), in one of its lives, and one per term if the vote
//     mode says so. A leader was elected by durable votes of an election quorum. It steps down in
//     time if it has no write quorum, its disk hangs or it was removed.
//   - Logs: a log id names one entry and everything before it. A committed entry stays at its index
//     on every node and is durable on a write quorum of every config, counted here and not by the
//     core. Every later leader has it.
//   - Votes never decrease, commit and applied indexes never within a life. Votes go only to
//     candidates with a complete log and respect leases. A pre-vote changes nothing, except that a
//     learner with a longer log may campaign.
//   - Memberships follow the four rules of engine/consensus/change.go. New voters have caught up,
//     and witnesses never lead. Invalid changes are refused, and valid ones only temporarily.
//   - Messages claim only what is durable on the sender and fit the peer's window. Damaged bytes
//     and unknown kinds are never accepted, no message is malformed or reaches another group, and
//     nothing panics. After its connection has ended, a stream does not go on.
//   - Disks: a restart finds a state that the log had since the last report, and distinguishes a
//     clean close from a crash. A damaged log is refused, never truncated or served, and a power
//     cut alone never causes a refusal. Incarnations are remembered, and a member is heard only
//     once its own is. A disk counts as an older copy only if it is one. Of a removed group the log
//     keeps only its vote. If the group returns, its member votes as if it still had its log.
//   - Repairs: only a damaged log is given up, after all its groups were asked. A repair goes on
//     after a crash at any of its file operations, and sets every segment and snapshot aside
//     unchanged.
//   - Full disks: spare files give way before damaged data, and that before snapshots which the log
//     continues. A log or a start fails only once such data is gone.
//   - Volumes: a node whose log and snapshots don't belong together is refused before it connects,
//     and changes neither. Its directory stays locked until its snapshots are closed.
//   - State machines apply every entry once, in order, with the same time on all nodes, and only
//     what a client proposed. Time never goes back, and does not leap to a clock that jumps or is
//     years ahead, but follows all clocks after an outage. Every leader of a log with a time writes
//     it before proposals, and ticks, whatever its setting.
//   - A state machine on disk gets only entries that are durable in its own log, and never needs a
//     purged entry. Sessions that are rebuilt from the log treat every command as the other nodes
//     do, and a clean close saves their answers.
//   - A leader that keeps entries for members purges none that a member within its bound lacks.
//   - Reads and writes are linearizable. A node with a different state machine stops, and no other
//     node does.
//   - Imported states and files of an earlier cluster never mix with the cluster's own state.
//
// Then all faults end. Within fifty election timeouts all members must follow one leader, the
// membership must be permanent, new writes must succeed, logs and states must be equal, and every
// acknowledged entry must be in place. If a state machine then hangs, a node that can answer must
// soon lead. If an entry then rots on the leader's disk, it must fill its follower all the same,
// and heal its log. A follower that repairs itself must join and catch up, also after its disk was
// full. If followers are restored from copies without an acknowledged entry, no node may lead
// without that entry. If a leader can't replicate and its transport withholds its heartbeats, the
// others must replace it. One seed in twenty adds slow state machines, slow links and more writes
// than they can take: most of the capacity must be answered in time, also after a stall and beside
// bulk writes, and no log may keep growing. In those seeds, a follower with a slow Restore must
// also catch up while the writes go on. With state machines on disk, writes must also succeed if
// the quorum needs a follower that lacks purged entries, during a restore or after the leader's
// crash. A suite also fails if some class of faults occurred too rarely.
//
// The second ending heals only a core of hosts that is a quorum. The others keep faults for ever:
// crash loops of any period, deaths at each step of a start or on becoming leader, states that never
// load, hung disks, frozen processes, and links that flap, reset or work one way. The core must
// commit within twenty maximum election timeouts, and for half of the time after that. It is excused
// only where docs/design.md, "One turn for each node", says so.
//
// # Exceptions
//
// No check is ever switched off. A disk that is restored from an older copy can break a [Promise],
// and a failed check is excused only if a certain node has forgotten the promise that would have
// prevented it. A cluster that does not recover is a fault of the engine, unless it has reached a
// [Limit] that the manual names. Such a run is abandoned, and a suite fails if that happens to more
// than one run in a hundred. With -v it counts both kinds of exception.
//
// Not simulated: a change of compression during a run, clusters created by engine.Recover or
// ImportState, and the rate limits for reading and writing snapshots. Nor are a repair after a lost
// log, a missing volume of snapshots, volumes with separate free space, and a received snapshot
// that waits for the space of a purge. With several groups also not: emptied disks, files of an
// earlier cluster, and changes of address. With state machines on disk also not: files of an
// earlier cluster, wrong volumes, and errors of the state machine's own disk.
//
// # Order of reading
//
//	run.go, shape.go          a run, its events, and the cluster that a seed describes
//	counts.go                 what a run counts
//	groups.go                 several groups on the same hosts
//	late_groups.go            groups that a host opens late, also after it was restored
//	classes.go, faults.go     the kinds of faults, how often and where; damage.go: which disks may be damaged
//	beginnings.go             how a cluster begins: initialized, or with an imported state
//	images.go, leftovers.go   disks restored from an older copy; nodes with files of an earlier cluster
//	network.go, replay.go     connections; old messages that arrive again
//	peers.go                  incarnations and addresses of peers
//	disk.go, tap.go           files and their faults; recording what is written to the log
//	host.go                   a process with its directory from start to crash
//	repairs.go, space.go, volumes.go   starts with a damaged log, full disks, starts with a wrong volume
//	driver.go                 a member's settings, and the checks between the steps of its start and close
//	life.go, node.go, apply.go   a member of a group on such a host, its rounds, its state machine
//	snapshots.go, tasks.go    snapshot files, and work that runs beside a member's rounds
//	drafts.go                 snapshots that are sent while they are written
//	entrytime.go              wall clocks, their faults, and the checks for the time of entries
//	terms.go                  the clocks and steps from which terms follow
//	levels.go                 the protocol level, which precedes every command
//	memberdata.go             data that nodes want in the membership
//	tested.go                 a user's state machine beside that; tested_disk.go: its storage, from Open to Close
//	ondisk.go                 state machines that keep their own state
//	workload.go, sessions.go, reads.go   clients, and the known outcome of their entries and reads
//	admin.go, changes.go, members.go, requests.go, restores.go   administrators: memberships, transfers, restores
//	programs.go, verdicts.go  programs whose results differ, and their operator
//	ghost.go, quorums.go      the expected contents of a log; counting quorums by trying
//	checker.go, check_*.go    the checks; history.go: the committed entries that they compare with
//	excuses.go, limits.go     the exceptions
//	heal.go, hangs.go, overload.go, backlog.go, rotten.go, lost_entries.go   the end of a run, in a healthy cluster
//	lasting.go, lasting_faults.go   the second ending, with faults that go on outside a core
//	slow_restore.go           the same, for a follower whose Restore takes long
//	stalled.go                the same, for a leader that can't replicate
//	slow_disks.go             the same, for an election while syncs are slow
//	shrink.go, errors.go
package simulation
