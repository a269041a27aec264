# How long do writes take that arrive at random, well below the capacity, as most servers get them? Latency counts from when a
# write was due. The cluster is that of the profile cloud-disk: a process per node, round trips of 0.5 ms and syncs of 1 ms,
# both simulated, the disks on Linux only. docs/performance.md publishes the ratios within rounds of:
#
#   ./bench.sh peers independent-writes --peer etcd,hashicorp,dragonboat-tan,raft-rs
#
# The control repeats the row before it, as in the profile libraries.
#
# Variants:
#   a higher rate    --rate 20000
#   slower disks     --sync-time 4ms
#   a steadier p99   --duration 10s
about: "for \"peers\": the published comparison of latency at a fixed rate, on simulated cloud disks"
target: millrace
nodes: 3
store: wal
sync_time: 1ms
net: tcp
processes: true
connections: 0
delay: 500us
clients: 1024
inflight: 1
batch: 1
payload: 128
arrivals: poisson
warmup: 500ms
duration: 2s
rounds: 6
rows:
  2,000 writes a second: {rate: 2000}
  control: {rate: 2000, wal_writes: buffered}
