# From which size on do bytes cost more than puts? Payloads of 16 B to 64 KiB, durable over TCP, 256 clients with one put
# outstanding each. Small ones are bound by the work on each put, large ones by the disk and by copies.
#
# Variants:
#   more outstanding       --inflight 16 --payload 16,128,1024
#   where copies show      --store memory --net inproc
about: payloads of 16 B to 64 KiB, 256 clients, durable over TCP
target: millrace
nodes: 3
store: wal
net: tcp
clients: 256
inflight: 1
batch: 1
payload: [16, 64, 256, 1024, 4096, 16384, 65536]
warmup: 1s
duration: 5s
ceiling_warmup: 1s
ceiling_duration: 3s
rounds: 1
