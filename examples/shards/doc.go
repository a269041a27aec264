// Command shards is one host of a replicated key-value store whose keys are spread over several
// Raft groups.
//
//	shards -id 1                shards -id 2                shards -id 3                shards -id 4
//	   group 1, 2, 3, 4   <--->    group 1, 2, 3, 4   <--->    group 1, 3, 4      <--->    group 2, moved here
//	   one log                     one log                     one log                     one log
//
// Start it with -id 1, -id 2 and -id 3. Each of these hosts has a member of every group, and they
// spread the leaders, so that each leads about as many as the others. Then type lines:
//
//	colour=blue      writes a value, through the leader of the key's group
//	colour           reads it
//	load colour      writes to a key for 20 seconds, with 256 asynchronous writes in flight
//	busy             lists this host's shards, the busiest first
//	move 2 3 4       moves shard 2 from host 3 to host 4
//	create new       opens a shard with an unused number N on this host, for keys such as @N/size
//	create N         opens that shard on another host
//
// Ctrl-D ends a host, and so does Ctrl-C, less gently.
//
// Host N also answers Prometheus and command engine/millrace, at port 8100+N of this machine.
//
// main.go is the store, operate.go what its operators need. Tests start the hosts, write and read,
// move a shard under load, and follow README.md from a new shard to the restore of a backup.
package main
