// Package ledgerpb is generated from the example's ledger.proto, and not for programs to import.
// After a change, run go generate, which needs protoc, protoc-gen-go and protoc-gen-go-grpc.
package ledgerpb

//go:generate protoc --go_out=paths=source_relative:. --go-grpc_out=paths=source_relative:. ledger.proto
