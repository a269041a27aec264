# How does Millrace's rate compare with that of other Raft libraries? Three nodes in one process, fsynced on a quorum, over TCP.
# docs/performance.md publishes the ratios within rounds of:
#
#   ./bench.sh peers libraries --target millrace,ceiling-disk --peer etcd,hashicorp,dragonboat-tan,raft-rs
#
# The control repeats the row before it, and so shows the noise. Rows must differ, so it spells out the default of wal_writes.
# Other libraries don't have that setting, and skip the row.
#
# Variants:
#   larger writes             ./bench.sh peers one-in-flight --clients 64 --payload 64KiB --peer raft-rs
#   a process per node        --processes --connections 0
#   latency at a fixed rate   the profile independent-writes
about: "for \"peers\": the published comparison of rates with other libraries"
target: millrace
nodes: 3
store: wal
net: tcp
clients: 256
batch: 1
payload: 128
warmup: 1s
duration: 1s
ceiling_warmup: 500ms
ceiling_duration: 1s
rounds: 6
rows:
  4,096 writes in flight: {inflight: 16}
  control: {inflight: 16, wal_writes: buffered}
  4,096 writes of 4 KiB in flight: {inflight: 16, payload: 4KiB}
  256 waiting clients: {inflight: 1}
  1 waiting client: {inflight: 1, clients: 1}
