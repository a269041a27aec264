// Package workload lets the benchmark suite measure your state machine with your commands.
//
// Call [Register] from the init function of a package in your module, and name its folder:
//
//	./bench.sh --with ../myservice/bench run durable
//
// examples/ledger/bench is such a package. Yours can't be main or below internal.
//
// # The build
//
// The script builds what your own go build does, including go.work and vendor, but with the engine
// of its clone. It names any other difference, and changes neither module. Your state machine may
// print, but an init function must not write to standard output.
//
// # What a run measures
//
//   - A workload works with run, max-rate and versus, and with --processes, --hosts, --sessions,
//     --batch, --compression, --groups and --event. It replaces a profile's target, payload, content
//     and keys. Other libraries, ceilings, chaos, node and --connect are refused.
//   - Each command must be valid repeatedly and in any order. A short list of commands compresses
//     unrealistically well.
//   - The safety check adds 16 bytes to each entry, which count in the payload. Your state machine
//     sees only your bytes, and its results reach the clients.
//   - The check covers the entries that each node applied, not your state or results. The output
//     shows the commonest results. Reads don't call your code.
//
// # Optional interfaces
//
// Snapshotter, OnDisk, BackgroundSyncer and SizeEstimator work as in your program, with a snapshot
// after every 32 MiB of log. No measurement needs Digester, Adopter or StateChecker. Entries carry
// no time, so a Ticker is refused. So are --event snapshot without a Snapshotter, and --event
// leader-kill with OnDisk.
//
// # Results
//
// Results have workload, workload_mean_bytes and workload_version, a checksum of the sources and
// build settings. With two --with, side has the folder. Rounds that differ in these fields are
// never merged.
package workload
