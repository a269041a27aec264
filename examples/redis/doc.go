// Command redis is a replicated server that Redis's clients use as it is. Each node is a process;
// clients may use any of them.
//
//	redis-cli, go-redis, ...
//	      | Redis's protocol, any node
//	      v
//	client: pipelines, transactions                  (client.go, transactions.go, control.go)
//	      | one request for each group that has keys
//	      v
//	group 1    group 2    group 3    group 4         (group.go)
//	      | writes: SessionPool.Do    ^ reads: EnsureLinearizable, then the node's own state
//	      v                           |
//	engine.Host -- Apply, Snapshot --> store         (store.go, snapshot.go)
//	      | TCP
//	      v
//	the other nodes
//
// Read store.go first: it is the state machine of a group. commands.go lists its commands;
// strings.go, keys.go, hashes.go, lists.go, sets.go and sorted.go execute them. request.go has the
// entries of the log. client.go splits what clients send over the groups, by slots.go, and joins
// the answers. server.go, framing.go and outbox.go connect clients. node.go and main.go start it
// all, and serve command millrace. table.go and paged.go hold the keys.
//
// The commands of a pipeline that arrive together become one entry for each group that they write
// to. The entry carries the leader's time, and a random seed from the node that received them, so
// expiry and SPOP have the same result on all nodes. Writes belong to a session: if a leader fails,
// the node asks the next one whether a write took effect. The node also applies the write to its
// own copy of the data, so it has the answer even then.
//
// One test sends 10,000 random commands to this program and to a real redis-server, and compares
// all answers. Another kills nodes while clients use them, and checks with porcupine that the
// answers are linearizable.
//
// README.md shows how to run it, and says what differs from Redis.
package main
