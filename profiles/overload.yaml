# What happens with more load than the cluster can take? Each state machine applies 2,000 writes a second. It sleeps for the
# cost of an entry, so that this capacity is the same on every machine and for every library. Writes become due at half the
# capacity up to ten times it. Each has its own goroutine and a deadline, as a request has in a server.
#
# A cluster that copes answers about its capacity in time and refuses the rest. One that does not cope works for callers who
# have left, and answers nothing. At 1.2 times the capacity an unbounded backlog takes 5 s to outgrow the deadline, hence the
# long warm-up.
#
# The scenario under "also" has half the capacity and callers that try three times. All state machines pause once for 3 s, and
# the table says how long it then took until the full rate was answered again, or "never".
#
# Variants:
#   the other libraries in Go     ./bench.sh peers overload
#   the stall alone               --rate 1000 --attempts 3 --event stall --warmup 1s --duration 20s
#   callers that retry            --attempts 3
#   less patient callers          --deadline 200ms
about: up to ten times the capacity, with deadlines; the recovery after a stall
target: millrace
nodes: 3
store: wal
net: tcp
clients: 256
inflight: 1
batch: 1
payload: 128
capacity: 2000
rate: [1000, 2400, 4000, 10000, 20000]
arrivals: poisson
deadline: 1s
attempts: 1
event: none
warmup: 5s
duration: 6s
rounds: 1
also:
  rate: 1000
  attempts: 3
  event: stall
  warmup: 1s
  duration: 20s
