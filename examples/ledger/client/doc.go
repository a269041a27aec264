// Package client calls the ledger, and pays each transfer at most once. Copy it with the service.
//
//	conn, err := client.Dial(insecure.NewCredentials(), "127.0.0.1:9301", "127.0.0.1:9302", "127.0.0.1:9303")
//	c := client.New(ledgerpb.NewLedgerClient(conn), client.Config{})
//	result, err := c.Transfer(ctx, client.Transfer{From: 1, To: 2, Amount: 100})
//
// After an error that wraps [ErrUnknown], the transfer may have been paid. After any other, it was not.
//
// Each layer can be used without those above it:
//
//	client.go   Client joins the transfers of many goroutines into requests
//	session.go  Session repeats one request until its outcome is known
//	conn.go     Conn sends each attempt to a node that responds
package client
