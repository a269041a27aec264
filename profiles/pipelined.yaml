# How much do clients gain that do not wait for each put? A grid of clients and puts in flight, durable over TCP. Read it by
# the product of both: where two rows with the same product differ, the number of goroutines is what costs.
#
# Variants:
#   without the disk   --store memory
#   fewer rows         --clients 64 --inflight 1,16,256
about: a grid of clients and puts in flight, durable over TCP
target: millrace
nodes: 3
store: wal
net: tcp
clients: [1, 16, 256]
inflight: [1, 4, 16, 64]
batch: 1
payload: 128
warmup: 1s
duration: 5s
ceiling_warmup: 1s
ceiling_duration: 3s
rounds: 1
