// Package ledgerpb has the example's API: the code generated from ledger.proto, and its limits.
// After a change, run go generate, which needs protoc, protoc-gen-go and protoc-gen-go-grpc.
package ledgerpb

//go:generate protoc --go_out=paths=source_relative:. --go-grpc_out=paths=source_relative:. ledger.proto
