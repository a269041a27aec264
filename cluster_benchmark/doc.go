// Command cluster_benchmark measures throughput and latency of clusters of this engine and of other
// Raft libraries. Ceilings show what the machine allows without Raft, and a safety check after each
// run shows that no acknowledged write was lost.
//
//	setting    flags and profiles -> a plan -> scenarios
//	   |
//	runner     for each round, scenario and target (this package)
//	   |
//	measure    open target -> warm up -> measure -> drain -> settle -> close -> check -> result, here or in another process
//	   |
//	   +-- target    the cluster, or a ceiling          +-- load      the clients
//	   +-- node      nodes in processes of their own    +-- safety    the check
//	         member  such a process and its protocol; also for chaos
//	   |
//	result     JSON lines, .hgrm, CSV
//	   |
//	report     tables, comparisons with verdicts, HTML pages
//
//	relay      the delay between nodes                child      helper processes that end with the run
//	profile    CPU profiles and traces                pause      precise timers
//	compute    goroutines beside the nodes            awake      keeps the cores from halting
//	simdisk    disks with a given sync time           hosts      measurements on other machines, over ssh
//	meter      the machine's own pauses               cgroup     CPU limits and throttling
//	workload   registers a user's state machine       own        holds it and its commands
//	link       builds it as the user's go build does
//	chaos      fault injection        cleanup    signals, and the leftovers of killed runs
//
// # Promises
//
//   - Exit codes: 0 success; 1 figures that can't be used or are beyond a gate, or a run that could
//     not be made; 2 a flag, profile, key or value that can't be used, with one line that names it,
//     before anything is measured; 130 a command ended early by ctrl-C, SIGTERM or a closed
//     terminal, with nothing else wrong.
//   - Each result is saved as soon as its target has ended, and again with its ceiling ratios after
//     the last target of its scenario. Files that flags name are checked before the run, and get
//     the results at that point too. Existing files are never overwritten.
//   - Scenarios and targets are interleaved: each round measures all of them once, in an order that
//     rotates.
//   - A library that is missing, does not support a scenario or fails is named with the reason,
//     also in the results, and the others go on.
//   - "versus" measures two builds through their command run, so that they need only its flags and
//     result lines in common.
//   - No process outlives a run, and the next run with the same --out removes the leftovers of a
//     killed one.
//
// # Decisions
//
//   - Unless a run sets it, GOGC is 400 for every target, ceilings included. With Go's default, the
//     small live heap and the high rate of short-lived frames cause hundreds of collections per
//     second, and the run would measure the collector.
//   - A target above ceiling-handoff, ceiling-wake, or ceiling-disk with --store wal is measured
//     again with that ceiling, since one round can't tell noise from a bad ceiling. If it stays
//     above, that ratio alone is left out, with a note. ceiling-net has one round trip at a time,
//     which an engine that overlaps them may exceed.
//   - A ratio over several rounds is the median of the ratios within each round. Different runs
//     have no round in common, so that theirs is the ratio of the medians.
//
// # Reading order
//
// main.go and command.go, the commands; flags.go; help.go and help_topics.go; runner.go, a run;
// peers.go, a run with other libraries; hosts.go, on other machines; maxrate.go and
// maxrate_search.go, the search for the highest rate; compare.go; versus.go, versus_workloads.go
// and checkout.go, two interleaved builds; chaos.go; report.go; node_command.go; with.go, a user's
// workload; output.go, files.go, filenames.go and directories.go, output files; descriptors.go;
// errors.go.
package main
