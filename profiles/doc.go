// Package profiles is a part of the benchmark suite and not for programs: it embeds the suite's
// workload profiles, so that an installed binary finds them away from the repository.
//
//	quick.yaml      what this machine does in under a minute, with the ceilings beside it
//	minimized.yaml  openraft's published benchmark, to the letter
//	million.yaml    the loads with which this machine may reach a million writes a second
//	libraries.yaml, independent-writes.yaml, settings.yaml
//	                with million.yaml, the figures of docs/performance.md
//	service.yaml    the guide's program: a process per node, forwarded writes, deadlines
//	durable.yaml    many puts in flight, every one fsynced on a quorum
//	latency.yaml    one client, one put at a time
//	one-in-flight.yaml
//	                several clients, each with one put at a time
//	many-groups.yaml
//	                the same load on 1, 16 and 256 groups
//	pipelined.yaml, batch.yaml, sweep-clients.yaml, sweep-payload.yaml
//	                one setting varied: puts in flight, puts in a call, clients, payload
//	one-rack.yaml, three-zones.yaml, three-regions.yaml
//	                a process per node, and the round trip between them
//	cloud-disk.yaml the same with a simulated disk for each node
//	open-loop.yaml  puts that become due at a rate, up to saturation
//	overload.yaml   puts with a deadline, up to ten times the capacity; the recovery after a stall
//	read-mix.yaml   reads beside puts, made in each of the ways there are
//	snapshot-under-load.yaml, slow-follower.yaml, leader-kill.yaml
//	                something happens to the cluster meanwhile, beside the same load without it
//	baselines/KIND/ results to compare with, by kind of machine: NAME.jsonl of "run --save-baseline NAME"; micro.txt of
//	                go test -bench, as cluster_benchmark/README.md shows it
//
// # Promises
//
//   - The name of a profile is its file's name without ".yaml".
//   - Each file starts with a comment that says what it is for and how to vary it, and states every
//     setting it relies on, so that a change of a default does not change a profile.
//   - Keys and values are checked by package setting of the suite, by name and line; its test reads
//     every file here.
//   - A micro.txt has what go test prints and nothing else but comments, as of which commit it is:
//     benchstat compares only files whose lines "key: value" are the same, so "# " stands before
//     any other.
//
// # Decisions
//
// Profiles are data, not Go: a user's own file, given by its path, is treated the same way. Copy
// one to begin.
//
// # Reading order
//
// The YAML files; profiles.go, which embeds them.
package profiles
