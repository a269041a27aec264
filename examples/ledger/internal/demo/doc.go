// Package demo loads and audits a ledger of three processes. A service doesn't need it.
//
// demo.go has the command, and load.go its clients. cluster.go runs the processes, and faults.go
// breaks them. meter.go records the answers, usage.go memory and disk, and books.go has the audit.
package demo
