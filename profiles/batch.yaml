# What does a program gain that hands over several puts in one call? Durable over TCP, 64 clients, from 1 put a call to 256. A
# call is answered as one; its latency is counted once for each of its puts.
#
# Variants:
#   what is left without a disk   --store memory --net inproc
#   beside puts in flight         --batch 1 --inflight 1,4,16,64,256
about: several puts handed over in one call, 1 to 256, durable over TCP
target: millrace
nodes: 3
store: wal
net: tcp
clients: 64
inflight: 1
batch: [1, 4, 16, 64, 256]
payload: 128
warmup: 1s
duration: 5s
ceiling_warmup: 1s
ceiling_duration: 3s
rounds: 1
