// Package client calls the ledger, and pays each transfer at most once. Copy it with the service.
//
//	conn, err := client.Dial(insecure.NewCredentials(), "127.0.0.1:9301", "127.0.0.1:9302", "127.0.0.1:9303")
//	c := client.New(ledgerpb.NewLedgerClient(conn), client.Config{})
//	result, err := c.Transfer(ctx, client.Transfer{From: 1, To: 2, Amount: 100})
//
// After an error that wraps [ErrUnknown], the transfer may have been paid, or may still be. After
// any other, it never is. A [PendingError] lets the caller wait for the outcome.
//
// The client backs off when it is refused, and repeats a request at another node after a second of
// silence. That timeout doubles each time it expires, up to 6 s. A caller that leaves withdraws its
// transfer, unless an attempt may have paid it, so an outage leaves at most one request of each
// session pending.
//
// If you add a retry library, make it stop at ErrUnknown and return that error. If an interceptor
// returns a list of errors, the call counts as unpaid only if every error in it says so. An error
// with an Is or As method, and with no list or status of its own, counts as unknown.
//
// [Session] is faster for many transfers at once. Serials are kept only in memory: to survive your
// own crash, store each request before you send it, and follow "Retries" in the ledger's README.
//
// Each layer can be used without those above it:
//
//	client.go   Client joins the transfers of many goroutines into requests, which sender.go sends
//	session.go  Session repeats one request until its outcome is known; codes.go reads the statuses
//	conn.go     Conn sends each attempt to a node that responds
package client
