# What does it cost that nodes take snapshots while clients put, and that a new node joins? All three take one of 64 MiB, twice,
# early in the measured time; at half of it a learner joins, whose log begins with a snapshot that it is sent. Beside the same
# load without. The lines below the table say how long each took and what was answered before, meanwhile and after.
#
# A snapshot is written beside the log, which lies on the same disk, and sent, at the engine's default rates.
# Here three nodes write theirs to one disk at the same time; on disks of their own they disturb each other less.
# Durable over TCP, 256 clients with one put outstanding each. The safety check at the end looks at the learner too.
#
# Variants:
#   at a rate that leaves room   --rate 20000 --inflight 16
#   many in flight               --inflight 16
about: snapshots of 64 MiB on every node, and one sent to a new node, while 256 clients put
target: millrace
nodes: 3
store: wal
net: tcp
clients: 256
inflight: 1
batch: 1
payload: 128
event: [none, snapshot]
warmup: 2s
duration: 20s
ceiling_warmup: 1s
ceiling_duration: 4s
rounds: 1
