// Command guide is the program that docs/guide.md builds: examples/embed with
// snapshots, an HTTP API that retries, a test and TLS. It needs the certificates from that page in
// its working directory.
//
//	curl ---- HTTP, port 800N ----> guide -id N <---- TLS, port 700N ----> the other two nodes
//
// Read main.go, snapshot.go, server.go and store_test.go, in that order. The guide shows the last
// three in full, and guide_test.go checks that its steps lead to this program. The guide leaves out
// released.go, which reads the snapshots of earlier versions.
package main
