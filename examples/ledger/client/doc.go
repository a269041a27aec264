// Package client calls the ledger, and pays each transfer at most once. Copy it with the service.
//
//	conn, err := client.Dial(insecure.NewCredentials(), "127.0.0.1:9301", "127.0.0.1:9302", "127.0.0.1:9303")
//	c := client.New(ledgerpb.NewLedgerClient(conn), client.Config{})
//	result, err := c.Transfer(ctx, client.Transfer{From: 1, To: 2, Amount: 100})
//
// After an error that wraps [ErrUnknown], the transfer may have been paid, or may still be. After
// any other, it never is. A [PendingError] lets the caller wait for the outcome.
//
// Each layer can be used without those above it:
//
//	client.go   Client joins the transfers of many goroutines into requests, which sender.go sends
//	session.go  Session repeats one request until its outcome is known; codes.go reads the statuses
//	conn.go     Conn sends each attempt to a node that responds
package client
