# What does it cost, or gain, to divide a state into several Raft groups? Three nodes with 1, 16 and 256 groups each, which share
# a node's log and connections. 1,024 clients write durably over TCP, one write of 128 bytes at a time; each client writes to one
# group.
#
# Variants:
#   mostly idle groups              --clients 16
#   without disk and sockets        --store memory --net inproc
#   writes that share fewer syncs   --clients 64,256,1024
about: 1, 16 and 256 Raft groups on each node, 1024 clients with one durable write in flight each
target: millrace
nodes: 3
groups: [1, 16, 256]
store: wal
net: tcp
clients: 1024
inflight: 1
batch: 1
payload: 128
warmup: 1s
duration: 5s
ceiling_warmup: 1s
ceiling_duration: 3s
rounds: 1
