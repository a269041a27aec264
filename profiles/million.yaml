# Does this machine reach a million writes a second, and with which loads? Three nodes in one process. The first two rows are
# openraft's benchmark: no disk, no sockets, empty writes. In the others every write is fsynced on a quorum, over TCP.
#
# The state machine only counts and hashes writes, and GOGC is 400. The row with a map also stores each write, with Go's default GOGC.
#
# Each row is shown whatever it reaches. One round is a quick look: for figures to publish, use --rounds 6.
about: from openraft's benchmark to one durable write at a time, in eight rows; about a minute
target: millrace
nodes: 3
warmup: 2s
duration: 5s
rounds: 1
rows:
  in memory, 256 goroutines: {store: memory, net: inproc, clients: 256, callbacks: false, payload: 0}
  in memory, 256 callbacks: {store: memory, net: inproc, clients: 256, callbacks: true, payload: 0}
  durable, batches of 16-byte writes: {store: wal, clients: 64, batch: 256, payload: 16}
  durable, batches of 16-byte writes, tidwall/wal and gnet: {store: wal, clients: 64, batch: 256, payload: 16, wal_backend: tidwall, net: gnet}
  durable, batches of 16-byte writes, map of 100,000 keys: {store: wal, clients: 64, batch: 256, payload: 16, keys: 100000, gogc: 100}
  durable, batches of 128-byte writes: {store: wal, clients: 64, batch: 256, payload: 128}
  durable, 256 waiting clients: {store: wal, clients: 256, inflight: 1, batch: 1}
  durable, 1 waiting client: {store: wal, clients: 1, inflight: 1, batch: 1}
