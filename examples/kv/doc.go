// Command kv is a replicated key-value store. Each node is a process with its own data directory, a
// listener for the other nodes, and an HTTP API for clients.
//
//	kv put, get, cas, del                               (client.go)
//	      | HTTP, any node
//	      v
//	server: PUT, GET, DELETE /kv?key=KEY, ...           (server.go)
//	      | Submit, EnsureLinearizable       ^ get
//	      v                                  |
//	engine.Raft -- Apply, Snapshot --> store, a tree    (store.go)
//	      | TCP
//	      v
//	the other nodes
//
// Read store.go first: it is the state machine, with its commands and snapshots. server.go turns
// requests into proposals and reads, and errors into HTTP statuses. guard.go keeps out clients that
// could block others, within the limit from descriptors_unix.go. main.go has the commands and their
// flags. README.md shows how to run a cluster. Command engine/millrace operates it.
//
// Each write of the command line adds three entries to the log: it opens a session, sends its
// command, and closes the session. A read adds none. If a node doesn't answer within half a second,
// the client also tries the next one, and stays with the one that answers.
//
// The keys are in the copy-on-write tree of github.com/tidwall/btree, so Snapshot takes constant
// time.
package main
