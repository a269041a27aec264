# The program of docs/guide.md: each node has a process of its own, with clients that call it directly. Followers forward their
# writes to the leader. Each call has a deadline, and the garbage collector has Go's default setting. The second row adds
# the guide's session pool, and TLS between the nodes.
#
# Variants:
#   other libraries that forward writes   ./bench.sh peers service --peer etcd,dragonboat-tan
#   on three machines                     --hosts a,b,c --insecure
#   1 ms between the nodes                --delay 1ms
about: "as a service: clients on all nodes, deadlines, GOGC=100; also with sessions and TLS"
target: millrace
nodes: 3
store: wal
processes: true
connections: 0
write_at: any
deadline: 5s
gogc: 100
clients: 256
inflight: 1
batch: 1
payload: 128
warmup: 2s
duration: 3s
rounds: 6
rows:
  no sessions or TLS: {sessions: false, net: tcp}
  sessions and TLS: {sessions: true, net: tls}
