// Package demo loads and audits a ledger of three processes. A service doesn't need it.
//
// client.go shows how to call the ledger. cluster.go runs the processes, books.go has the audit,
// and demo.go the command.
package demo
