# For how long does a cluster answer nothing when its leader dies? The leader is killed at a quarter of the measured time: the
# line below the table says when the next put was acknowledged, by another leader. Then it is started again, with its log
# alone, and catches up under load. The safety check at the end looks at all three nodes.
#
# Followers wait for 1 to 2 s before they take a leader for dead (the engine's default, to be changed there): that is most of
# the gap. Puts that the killed node had taken are answered with an unknown fate and counted as failed. Six rounds, since
# the time to the next put is a matter of chance.
#
# The table's latencies do not show the gap: a closed loop puts nothing while nobody takes puts. At a rate of their own, puts
# that became due in the gap count with all that they waited.
#
# Variants:
#   a real SIGKILL            --processes
#   with the gap in p99       --rate 5000 --inflight 64
#   five nodes                --nodes 5
#   reads on followers too    --read-ratio 0.5 --read follower
about: the leader is killed; how long until the next acknowledged put
target: millrace
nodes: 3
store: wal
net: tcp
clients: 256
inflight: 1
batch: 1
payload: 128
event: leader-kill
warmup: 1s
duration: 12s
ceiling_warmup: 1s
ceiling_duration: 4s
rounds: 6
