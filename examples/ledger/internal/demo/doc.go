// Package demo loads and audits a ledger of three processes. A service doesn't need it.
//
// The demo prints the rate each second. Its audit compares 100,000 balances on each node with the
// answers that the clients got, and checks that an overdraft is declined.
//
// With -faults, it prints how long each fault paused the answers. It stops the load for an audit
// before each fault, since a snapshot could replace a node's wrong balances. After a pause of 2.5 s
// or more, it copies the nodes' logs to a new directory ledger-logs-* in -dir, and prints its path.
//
// The caller that -rate adds times each transfer from when it was due. A transfer that fails, or
// takes a minute, fails the run.
//
// demo.go has the command, load.go its waiting clients, and paced.go the caller at a fixed rate.
// cluster.go runs the processes, faults.go breaks them, and logs.go keeps their logs after a long
// pause. meter.go records the answers, and usage.go memory and disk. audit.go checks the nodes
// against the balances of books.go.
package demo
