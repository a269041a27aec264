package main

// runTopics is the reference at the end of "run --help-all". The README refers to its headings.
// Indented lines are rows of a table, whose last column is wrapped; see [printParagraphs].
const runTopics = `OUTPUT

A profile with rows prints one screen, and writes an HTML report with the rest; --details prints that too. Tables fit the terminal or
COLUMNS; otherwise nothing is wrapped. Rates have three digits; JSON and CSV are exact. A percentile is the median of the rounds, unless it
is labeled "pooled", and max is the highest latency of all rounds. "compare" shows "median max", the median of the rounds' maxima.
Charts omit percentiles with too few requests; a batch is one request. Tables omit the p99 of a round with fewer than 100 writes, and
figures derived from it; results and CSV keep the raw values.

With a process per node, "leader cpu/put" and "follower cpu/put" are each process's CPU time per write, including its embedded clients.
On separate machines, these limit the throughput. Both are missing if the leader changed, or if several nodes lead groups.

With s2, zstd or --content json, tables show the CPU time per write, and its bytes on disk and on the wire, summed over all nodes. Snapshots
on disk and the headers of TCP and TLS are not counted. Other targets than millrace are left out with --compression, and refuse --keys,
as does --connect.

--cpuprofile and --trace cover the measured time of each scenario, round and target, and with --processes of each node. Such a run
skips the programs in Rust. Compare two sides or commits in a file of --benchfmt with benchstat's -col /side or -col /commit.

LIMITS

A limit is named only with this evidence, and is "unknown" otherwise. Logs in memory get none, unless you use --with.

  Apply, Snapshot, Sync     the leader's time in them; a follower that falls behind is named separately, unless it serves reads
  processors, CPU quota     their use, throttling, or threads that wait for a processor
  network                   commits take far longer than an idle round trip and two syncs; needs stages, and no --connect
  disk                      a majority of the logs are busy, and writes wait for them
  too few writes in flight  fewer than four small ones, or a latency near a round trip and two syncs

Busy times include waiting for a processor. If that waiting can explain them, the processors are named instead of the disk or the network.
Linux measures it for each thread; elsewhere, and under CPU steal, the suite estimates it from the machine's load. Other load counts only on
the cores that the suite may use, as under taskset. If the system reports no load, as in some sandboxes, results have load_unknown and a
warning. The figures of traffic omit snapshot files, padding and headers.

PROFILES

The key "also" adds scenarios outside the sweep, by the settings of the load that differ. The key "rows" instead names the only scenarios to
measure, up to 10,000 in all; each row is validated together with the profile's common settings. Flags override both, and a row loses its
name if a flag overrides one of its settings. Tables, comparisons, verdicts and the CSV column "row" show the names. --wal-backend and
--wal-writes apply only to the rows with durable writes. tidwall/wal has no direct writes, so --wal-writes direct switches its row to the
built-in log.

OVERLOAD

With --deadline and --rate, each write makes a blocking call on its own goroutine, and its deadline counts from when it was due. A retry
follows after 5 ms, with a new deadline. Each write counts once, when it ends:

  offered/s   writes that became due
  answered/s  writes with an attempt that succeeded within its deadline; their latency includes earlier attempts
  refused/s   writes whose attempts all failed with an error that rules out any effect; the safety check verifies this
  late/s      all others: an attempt had an unknown outcome, or succeeded after its deadline
  applied/s   entries that a node applied; any excess over answered/s is work for callers that had given up
  recovery    the time from the end of a stall until 90 % of the offered writes are answered again, for the next second and on average for the rest of the run; "never" if the run ends first

A run is invalid if the load generator starts more than 1 % of the writes after half of their deadline. --capacity is lifted after the
measured time, so that a backlog does not delay the safety check. --calls-max is only for millrace, and limits only blocking calls: it is
refused with callbacks, remote clients, or --inflight in a closed loop. In a closed loop, a write that is refused or times out counts as failed.

DELAYS AND SIMULATED DISKS

The relay of --delay delays bytes, not packets, so there is no slow start or loss. It works even if the nodes share a process. The relay and
the simulated disks add some time of their own, especially on busy cores. Each run measures that overhead when idle, and subtracts it. A note
says if the resulting round trip or sync is off by more than a quarter. Their CPU time is recorded separately.

--sync-time blocks each fsync and fdatasync with a seccomp filter, including those of snapshots and state machines. It applies to
ceiling-disk and to every library that keeps its log in files. Syncs don't wait for each other, and the bandwidth has no limit. io_uring is
unavailable, so with fewer cores than nodes a sync can delay the other nodes of its process by 10 ms; use --processes. The flag needs
Linux 5.19 or newer, and 128 MiB per node in /dev/shm, or in --out if that is in tmpfs. It is refused with --connect, --store memory and
--wal-writes direct. Its rounds are never merged with those of a real disk.

HOSTS

  access    ssh must log in within 10 s, or your ConnectTimeout. A host needs a POSIX shell, and 400 MiB free in --data-dir, which must not be mounted noexec.
  network   dragonboat needs IPv4. The learner of --event snapshot takes the next two ports of the last host. Blocked ports are reported only before each round and after a failed measurement.
  builds    They are static, without cgo even for pebble, and are uploaded stripped and compressed. raft-rs is left out unless cargo can build for the host's platform.
  clients   With --write-at follower they are on the second host, and with --write-at any on all.
  floor     Tables show p50 and p99 as multiples of the least time in which a majority can sync a write, from the median round trips and syncs before each round. With --write-at any, it holds for the leader's clients.
  rounds    A verdict on p99 needs 1,000 writes in a round, so rounds of waiting clients are lengthened, up to two minutes. A round counts as disturbed if other programs keep a host busy, and the output names that host.
  warnings  The run warns of data in tmpfs, and of a profile's delay or sync_time that it drops.
  outages   The run waits up to a minute for a silent host, and repeats a measurement that could not start or stop its nodes meanwhile. A lost host, or less than 64 MiB of free space, ends the run.
  cleanup   A host ends the run's processes and removes its files once its connection is closed, or has been silent for a minute.

PAUSES

On Linux, a process that sleeps for 2 ms at a time records the machine's own pauses, with --hosts on each host. A wake-up that is over 1 ms
late is a pause, unless the process waited behind other threads. So a target's stalls, its garbage collector and --compute don't count.
The meter can miss up to 2 ms of each pause, pauses of other cores, and pauses that begin while it waits behind another thread. With
--connect, it sees only the clients' machine. It needs no privileges, and ends with the suite even if that is killed.

The heading names a cgroup's CPU limit, of version 1 or 2, and a warning says how often it throttled a run. A cgroup namespace can hide a
parent's limit.

--awake spins a loop of the idle scheduling class on each core that the suite may use, which gives way to any other thread. The loops need no
privileges, count neither as CPU time nor as other load, and end with the suite even if it is killed. They compete with programs in other
cgroups, and use up the CPU credits of a burstable instance. "compare" treats the flag as a setting. It is refused with --connect, and if a
cgroup's CPU quota covers fewer cores than the suite may use; restrict the suite with taskset then.`

// fileTopics is the reference at the end of "report --help-all". Package result and sources.go have
// the limits.
const fileTopics = `FILES OF OTHER TOOLS

Interval logs may have the encodings V0 to V2. That covers HdrHistogram's libraries for Java (also DoubleHistogram), JavaScript, C, Rust,
Python and .NET. If the program did not set the times of all intervals, as with a plain Histogram, the log has percentiles but no rate and no
series. .NET's Stopwatch ticks are nanoseconds on Linux and macOS. On Windows they are usually 100 ns, which --unit lacks, so record another
unit there. In joined logs, each run counts from its own BaseTime or StartTime; runs that state neither are taken for simultaneous clients.

The comment "# fault: at 10 s for 5 s: NAME" marks a fault in a log, and "# values per request: 64" limits its percentiles. Such a comment
gets a warning if it can't be read, or if its fault lies outside the intervals. Comments and summaries count only in the first 8 KiB of a line.

If a table lacks a percentile, the next higher one is shown. Failures come from wrk2's error responses and socket errors, YCSB's failed
operations, or a line such as "Total errors: 12". The rate, op/s, may include reads and failures, so gates ignore it. It comes from:

  a percentile table   the summary saved with it: Requests/sec (wrk2), Throughput(ops/sec) (YCSB) or Op rate (cassandra-stress)
  an interval log      each tag's values per second, without the time between joined runs, and with any values that the program added to correct for coordinated omission
  this suite's files   the comment put_per_s, or else the values divided by duration_s

SIZE LIMITS

A file beyond one of these limits is refused:

  results              64 MiB; 50,000 results, each with up to 32 nodes, 10,000 events and histograms of three digits; 1,000,000 items in one JSON list or object
  results to compare   1,000 builds and machines; 10,000 combinations of scenario, target and build; 2,000 rounds of each
  tables and logs      256 MiB, of which 64 MiB may be other text than encoded histograms; 4,000,000 lines; 100 tables or tags; 4,000,000 different latencies in all tags together; 10,000 faults, and 100,000 faults times tags
  reports of ghz       256 MiB; 100 reports
  any JSON             5,000,000 items in all lists together
  encoded histograms   together they unpack to 16 MiB plus 16 times the file's size on disk, but at most 1 GiB more`
