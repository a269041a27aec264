# How much load can be put on before latency runs away? Puts become due at a given rate, whether those before are answered or
# not, as those of many callers do who know nothing of each other. Latency counts from when a put was due, so that a stall
# costs everyone who came in it. The line below the table names the highest rate that is answered in full;
# ./bench.sh max-rate searches for the highest one within a latency bound.
#
# The generator needs a part of the machine: "late p99" says how late puts were issued. Rates beyond what the machine can
# do are there on purpose.
#
# Variants:
#   at equal distances   --arrivals constant
#   a finer look         --rate 80000,90000,100000,110000,120000
about: durable puts at 1,000/s up to saturation
target: millrace
nodes: 3
store: wal
net: tcp
clients: 256
inflight: 64
batch: 1
payload: 128
rate: [1000, 5000, 10000, 20000, 50000, 100000, 150000, 200000, 300000]
arrivals: poisson
warmup: 1s
duration: 8s
ceiling_warmup: 1s
ceiling_duration: 4s
rounds: 1
