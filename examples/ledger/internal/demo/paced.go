package demo

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

const (
	rateMax = 100_000
	// pacedSessions is the client's default. The nodes must have room for them.
	pacedSessions = 2
)

// runPaced runs the caller at a fixed rate. It has a connection of its own, as a separate program
// would, so that its transfers don't queue behind the large requests of the other clients.
func (d *demo) runPaced(ctx, running context.Context) error {
	conn, err := d.cluster.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return d.pace(ctx, running, pb.NewLedgerClient(conn))
}

// pace begins a transfer whenever one is due, until running ends, and then waits for the answers.
//
// A client that waits for each answer sends nothing during a pause, so its percentiles hardly show
// the pause. Here a pause delays every transfer that is due meanwhile, as it would a service's
// users. A transfer that fails, or whose outcome is unknown, ends the demo with an error: figures
// without it would look better than the run was.
func (d *demo) pace(ctx, running context.Context, ledger pb.LedgerClient) error {
	shared := client.New(ledger, client.Config{Sessions: pacedSessions})
	calls, calling := errgroup.WithContext(ctx)
	start := time.Now()
	var end time.Time
	for i := time.Duration(0); calling.Err() == nil; i++ {
		due := start.Add(i * time.Second / time.Duration(d.rate))
		sleep(running, time.Until(due))
		if end.IsZero() && running.Err() != nil {
			end = time.Now()
		}
		// If this loop is late at the end, it still sends the transfers that were due before.
		if !end.IsZero() && due.After(end) {
			break
		}
		// Goroutine: one transfer; awaited below.
		calls.Go(func() error { return d.transferDue(calling, shared, due) })
	}
	err := calls.Wait()
	closing, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return cmp.Or(err, shared.Close(closing))
}

func (d *demo) transferDue(ctx context.Context, shared *client.Client, due time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, due.Add(timeout))
	defer cancel()
	t := &pb.Transfer{}
	randomize(t)
	d.traffic.RLock()
	defer d.traffic.RUnlock()
	result, err := shared.Transfer(ctx, client.Transfer{From: t.From, To: t.To, Amount: t.Amount})
	if err != nil {
		return fmt.Errorf("a transfer of the caller at -rate %d failed: %w", d.rate, err)
	}
	d.paced.record(due)
	d.books.Record([]*pb.Transfer{t}, []pb.Result{result})
	return nil
}
