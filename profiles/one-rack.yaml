# Durable writes as deployed in one rack, with a round trip of 100 µs. Each node has a
# process of its own, and the clients are embedded in the leader's. ./bench.sh latency one-rack compares Raft libraries by it.
#
# Variants:
#   clients in another process, a connection each   --connections 4096
#   another round trip                              --delay 5ms
about: a process per node and 100 µs between them, fsynced on a quorum
target: millrace
nodes: 3
store: wal
net: tcp
processes: true
connections: 0
delay: 100us
clients: [1, 64, 256]
inflight: 1
batch: 1
payload: 128
warmup: 500ms
duration: 2s
rounds: 6
