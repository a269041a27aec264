package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// transferBytes is above the encoded size of the load's transfers.
const transferBytes = 16

// load runs the clients and the faults, and prints what they achieved.
func (d *demo) load(ctx context.Context) error {
	d.meter.start(time.Now().Add(d.warmup))
	d.end = d.meter.begin.Add(d.duration)
	group, loading := errgroup.WithContext(ctx)
	running, finish := context.WithCancel(loading)
	defer finish()
	// Goroutine: the clients; they finish their requests when running ends.
	group.Go(func() error { return d.runClients(loading, running, d.clients) })
	if d.paced != nil {
		d.paced.start(d.meter.begin)
		// Goroutine: the caller at a fixed rate; it finishes its transfers when running ends.
		group.Go(func() error { return d.runPaced(loading, running) })
	}
	var killed *Node
	// Goroutine: causes the faults; ends with the measurement, which a last fault may prolong.
	group.Go(func() (err error) {
		defer finish()
		sleep(loading, d.warmup)
		if d.faults {
			return d.injectFaults(loading)
		}
		if d.killLeader && sleep(loading, d.duration/2) {
			if killed, err = d.cluster.Leader(loading); err != nil {
				return err
			}
			at := time.Now()
			killed.Stop(os.Kill)
			d.noteFault(killTheLeader, at)
			fmt.Println("killed the leader at", killed.Address)
		}
		sleep(loading, time.Until(d.end))
		return nil
	})
	var used usage
	for sleep(running, d.warmup); sleep(running, time.Second); {
		if rate := d.endInterval(); d.faults {
			used.sample(d.cluster, min(time.Since(d.meter.begin), d.duration-1))
		} else {
			fmt.Printf("%10.0f transfers/s\n", rate)
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	d.endInterval()
	total := d.meter.printTotal()
	logErr := d.meter.logErr
	if d.paced != nil {
		fmt.Printf("fixed rate: %d transfers/s, %s; all %d answered, and timed from when they were due\n",
			d.rate, d.paced.latencies(), d.paced.requests.TotalCount())
		logErr = errors.Join(logErr, d.paced.logErr)
	}
	if d.faults {
		fmt.Printf("between the faults: %.0f transfers/s; the mean is %.2f of that\n", d.calm.rate(), total.rate()/d.calm.rate())
		fmt.Printf("longest pause: %.2f s\n", total.pause.Seconds())
		used.print()
	}
	if killed != nil {
		return errors.Join(logErr, killed.Restart(ctx))
	}
	return logErr
}

// endInterval writes a line of each interval log, and returns the rate of the waiting clients.
func (d *demo) endInterval() float64 {
	if d.paced != nil {
		d.paced.endInterval()
	}
	return d.meter.endInterval()
}

// runClients sends requests until running ends. Only the end of ctx abandons a request, since the
// audit needs every answer.
func (d *demo) runClients(ctx, running context.Context, count int) error {
	group, ctx := errgroup.WithContext(ctx)
	for range count {
		// Goroutine: a client; awaited below.
		group.Go(func() error { return d.runClient(ctx, running) })
	}
	return group.Wait()
}

func (d *demo) runClient(ctx, running context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Goroutine: gives up on a cluster that doesn't answer; ends at once.
	watchdog := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("no answer for %v", timeout)) })
	defer watchdog.Stop()
	session := client.Session{Ledger: d.ledger}
	transfers := make([]*pb.Transfer, d.batch)
	for i := range transfers {
		transfers[i] = &pb.Transfer{}
	}
	for running.Err() == nil {
		for _, t := range transfers {
			randomize(t)
		}
		if err := d.post(ctx, &session, transfers); err != nil {
			return err
		}
		watchdog.Reset(timeout)
	}
	return session.Close(ctx)
}

func (d *demo) post(ctx context.Context, session *client.Session, transfers []*pb.Transfer) error {
	d.traffic.RLock()
	defer d.traffic.RUnlock()
	sent := time.Now()
	results, err := session.Post(ctx, transfers...)
	if err != nil {
		return err
	}
	d.meter.record(sent)
	d.books.Record(transfers, results)
	return nil
}

func randomize(t *pb.Transfer) {
	t.From, t.To = 1+rand.Uint32N(accounts), 1+rand.Uint32N(accounts)
	t.Amount = 1 + rand.Int64N(1000)
}
