# Durable writes as deployed in three availability zones of a region, with a round trip of 1 ms. Each node has a
# process of its own, and the clients are embedded in the leader's. ./bench.sh latency three-zones compares Raft libraries by it.
#
# Variants:
#   clients in another process, a connection each   --connections 4096
#   another round trip                              --delay 5ms
about: a process per node and 1 ms between them, fsynced on a quorum
target: millrace
nodes: 3
store: wal
net: tcp
processes: true
connections: 0
delay: 1ms
clients: [1, 64, 256]
inflight: 1
batch: 1
payload: 128
warmup: 500ms
duration: 2s
rounds: 6
