// Package trust reads whom a certificate identifies, and provides the certificates by which a node
// or a client proves its identity.
//
//	files, or a tls.Config ---> Credentials ---> Server(role), Client()   a tls.Config for the next connection
//	          ^                     |
//	          '--- Watch checks ----'            changed files are used for new connections
//
// # Names
//
// A certificate identifies a node, client or operator by a URI among its subject alternative names:
//
//	spiffe://example.org/millrace/prod/peer/3    node 3 of the cluster prod, to its peers and to clients
//	spiffe://example.org/millrace/prod/peer      any node of the cluster prod
//	spiffe://example.org/millrace/prod/client    a client of the cluster prod
//	spiffe://example.org/millrace/prod/operator  an operator of the cluster prod
//
// The domain is free to choose, since trust depends on the authority. The cluster's name is escaped
// as in any URL. A certificate may have several such names, and other ones.
//
// # Promises
//
//   - Only TLS 1.3 is used, and each side has a certificate by an authority that the other one
//     trusts.
//   - Credentials read files only in Open and Watch, so a hanging disk doesn't delay connections.
//   - Invalid files are refused as a whole, with an error that names the file, the problem and the
//     expected contents. The previous ones stay in use.
//
// # Reading order
//
// name.go, credentials.go, files.go; chosen.go, certificates returned by a program's functions;
// ending.go, how a handshake ended; foreign.go, connections to the program's own servers; token.go,
// the operators' secret; authority.go, which issues certificates for runs of the benchmark suite
// and for tests.
package trust
