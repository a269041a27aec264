# Durable writes as deployed on network block storage in one zone: a sync takes 1 ms and a round trip 0.5 ms. Both are
# simulated, the disks on Linux only. Each node has a process and a disk of its own, and the clients are embedded in the
# leader's process. ./bench.sh latency cloud-disk compares Raft libraries by it.
#
# Variants:
#   slower disks            --sync-time 4ms
#   independent writes      --clients 1024 --rate 2000,20000
#   reads beside them       --clients 1024 --rate 2000 --read-ratio 0.5
about: a process per node, 0.5 ms between them, and simulated disks whose syncs take 1 ms
target: millrace
nodes: 3
store: wal
sync_time: 1ms
net: tcp
processes: true
connections: 0
delay: 500us
clients: [1, 64, 256]
inflight: 1
batch: 1
payload: 128
warmup: 500ms
duration: 2s
rounds: 6
