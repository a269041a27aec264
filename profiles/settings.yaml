# What does a setting of the engine gain or cost? Three nodes in one process, fsynced on a quorum, over TCP, with 4,096 writes in
# flight. docs/performance.md publishes the ratios within rounds. Compare each row with "defaults", but those with compression
# with "JSON".
#
# The control repeats the row before it, and so shows the noise. Rows must differ, so it spells out the default of wal_writes.
#
# Variants:
#   a process per node   ./bench.sh run durable --processes --connections 0 --net tcp,gnet,tls --rounds 6
#   sessions and TLS     the profile service
#   lease reads          the profile read-mix
about: the published effects of TLS, tidwall/wal, gnet, five nodes and compression
target: millrace
nodes: 3
store: wal
net: tcp
clients: 256
inflight: 16
batch: 1
payload: 128
warmup: 1s
duration: 1s
rounds: 6
rows:
  defaults: {wal_writes: auto}
  control: {wal_writes: buffered}
  TLS: {net: tls}
  tidwall/wal: {wal_backend: tidwall}
  gnet: {net: gnet}
  five nodes: {nodes: 5}
  JSON: {content: json, payload: 4KiB}
  JSON with S2: {content: json, payload: 4KiB, compression: s2}
  JSON with zstd: {content: json, payload: 4KiB, compression: zstd}
