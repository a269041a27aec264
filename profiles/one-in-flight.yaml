# How long does a durable write take while others write too? Three nodes, fsynced on a quorum, over TCP; each client waits for
# its write before it makes the next one. ./bench.sh latency compares Raft libraries by this profile.
#
# Variants:
#   nothing is written to disk   --store memory
#   larger writes                --payload 1024,16384
about: fsynced on a quorum over TCP, 1 to 256 clients that each wait for their put
target: millrace
nodes: 3
store: wal
net: tcp
clients: [1, 64, 256]
inflight: 1
batch: 1
payload: 128
warmup: 500ms
duration: 2s
ceiling_warmup: 500ms
ceiling_duration: 2s
rounds: 6
