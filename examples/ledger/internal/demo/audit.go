package demo

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// audit checks the nodes against the books. It waits for the requests in flight, and holds back
// new ones, since only then do the answers determine the balances.
func (d *demo) audit(ctx context.Context) error {
	d.traffic.Lock()
	defer d.traffic.Unlock()
	if err := d.tryOverdraft(ctx); err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	return d.books.Audit(ctx, d.cluster)
}

// tryOverdraft asks for 1 more than an account has. If the ledger pays it, the audit finds that
// account overdrawn. The load alone would not do: a short one may never empty an account, and
// later transfers may refill it.
func (d *demo) tryOverdraft(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	account := 1 + rand.Uint32N(accounts)
	transfers := []*pb.Transfer{{From: account, Amount: max(d.books.balance(account), 0) + 1}}
	session := client.Session{Ledger: d.ledger}
	results, err := session.Post(ctx, transfers...)
	if err != nil {
		return err
	}
	d.books.Record(transfers, results)
	return session.Close(ctx)
}
