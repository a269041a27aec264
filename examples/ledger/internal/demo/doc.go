// Package demo loads and audits a ledger of three processes. A service doesn't need it.
//
// demo.go has the command, load.go its waiting clients, and paced.go the caller at a fixed rate.
// cluster.go runs the processes, faults.go breaks them, and logs.go keeps their logs after a long
// pause. meter.go records the answers, and usage.go memory and disk. audit.go checks the nodes
// against the balances of books.go.
package demo
