# How do throughput and latency move with the number of clients? From one to 4096 goroutines with one durable put outstanding
# each, over TCP. Batches grow with what waits, so that put/s should go up nearly as long as clients do, while the time of a
# sync sets the latency.
#
# Variants:
#   without disk and sockets   --store memory --net inproc
#   beside what is possible    --target millrace,ceiling-disk --rounds 3
about: 1 to 4096 clients with one durable put outstanding each, over TCP
target: millrace
nodes: 3
store: wal
net: tcp
clients: [1, 4, 16, 64, 256, 1024, 4096]
inflight: 1
batch: 1
payload: 128
warmup: 1s
duration: 5s
ceiling_warmup: 1s
ceiling_duration: 3s
rounds: 1
