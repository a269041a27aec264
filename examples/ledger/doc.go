// Command ledger is one node of a replicated ledger that serves gRPC. "ledger demo" starts three,
// loads them and audits them. README.md describes the service for its clients.
//
//	request -> overload.go -> decode.go -> service.go -> Raft log -> package accounts
//	stream  <- watch.go <--------------------------------------------------'
//
// Begin with ledgerpb/ledger.proto and service.go. errors.go chooses the status codes, main.go has
// the flags, and server.go starts and stops the server. health.go and admin.go serve operators.
// Package client calls the service.
//
// gRPC marks some of what the server uses as experimental, so check it when you upgrade gRPC:
// InTapHandle, ForceServerCodecV2, ConnectionTimeout, and the packages encoding, encoding/gzip and
// mem.
package main
