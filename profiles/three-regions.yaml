# Durable writes as deployed in three regions, with a round trip of 60 ms. Each node has a
# process of its own, and the clients are embedded in the leader's. ./bench.sh latency three-regions compares Raft libraries by it.
#
# Variants:
#   clients in another process, a connection each   --connections 4096
#   another round trip                              --delay 5ms
about: a process per node and 60 ms between them, fsynced on a quorum
target: millrace
nodes: 3
store: wal
net: tcp
processes: true
connections: 0
delay: 60ms
clients: [1, 256, 4096]
inflight: 1
batch: 1
payload: 128
warmup: 1s
duration: 4s
rounds: 6
