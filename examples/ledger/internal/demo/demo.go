package demo

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

type demo struct {
	batch, clients, streams int
	warmup, duration        time.Duration
	killLeader              bool
	hgrm                    string

	cluster    Cluster
	ledger     pb.LedgerClient
	books      Books
	begin, end time.Time    // of the measurement
	answered   atomic.Int64 // transfers since the last line of progress

	mu        sync.Mutex              // all clients record here
	latencies *hdrhistogram.Histogram // of requests, in microseconds
}

// Run is the command "ledger demo".
func Run(ctx context.Context, args []string) error {
	d := &demo{latencies: hdrhistogram.New(1, time.Hour.Microseconds(), 3)}
	flags := flag.NewFlagSet("ledger demo", flag.ExitOnError)
	flags.IntVar(&d.batch, "batch", 1024, "transfers in a request")
	flags.IntVar(&d.clients, "clients", 64, "clients, each with one request at a time")
	flags.IntVar(&d.streams, "streams", 0, "idle streams on the leader")
	flags.DurationVar(&d.warmup, "warmup", time.Second, "time under load before the measurement")
	flags.DurationVar(&d.duration, "duration", 10*time.Second, "time of the measurement")
	flags.BoolVar(&d.killLeader, "kill-leader", false, "kill the leader midway, and restart it for the audit")
	flags.StringVar(&d.hgrm, "hgrm", "ledger.hgrm", "`file` for the histogram of the requests' latencies")
	parent := flags.String("dir", ".", "`directory` in which the nodes get a temporary one")
	flags.Parse(args)
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("arguments %q, want only flags", flags.Args())
	case d.batch < 1 || d.batch > itemsMax:
		return fmt.Errorf("-batch %d, want 1 to %d", d.batch, itemsMax)
	case d.clients < 1 || d.clients > 4096:
		return fmt.Errorf("-clients %d, want 1 to 4096, the number of sessions that the cluster keeps", d.clients)
	case d.streams < 0 || d.streams > accounts:
		return fmt.Errorf("-streams %d, want 0 to %d", d.streams, accounts)
	case d.warmup < 0 || d.duration <= 0:
		return fmt.Errorf("-warmup %v and -duration %v, want 0 or more, and more than 0", d.warmup, d.duration)
	}
	if err := os.WriteFile(d.hgrm, nil, 0o644); err != nil {
		return fmt.Errorf("-hgrm: %w", err)
	}
	dir, err := os.MkdirTemp(*parent, "ledger-data-")
	if err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	defer os.RemoveAll(dir)
	err = d.run(ctx, dir)
	return cmp.Or(context.Cause(ctx), err) // an interrupt explains any other error
}

func (d *demo) run(ctx context.Context, dir string) error {
	defer d.cluster.Close()
	if err := d.cluster.Start(ctx, dir); err != nil {
		return err
	}
	addresses := []string{d.cluster[0].Address, d.cluster[1].Address, d.cluster[2].Address}
	fmt.Printf("nodes at %v; %d clients, with requests of %d\n", addresses, d.clients, d.batch)
	conn, err := Dial(addresses...)
	if err != nil {
		return err
	}
	defer conn.Close()
	d.ledger = pb.NewLedgerClient(conn)
	for _, step := range []func(context.Context) error{d.fund, d.openStreams, d.load} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if err := d.books.Audit(ctx, d.cluster); err != nil {
		return err
	}
	fmt.Printf("audit passed: %d accounts on 3 nodes match the answers, of which %d were overdrafts\n", accounts, d.books.declined)
	var text bytes.Buffer
	d.latencies.PercentilesPrint(&text, 5, 1)
	text.WriteString("# unit: microseconds\n")
	fmt.Println("histogram:", d.hgrm)
	return os.WriteFile(d.hgrm, text.Bytes(), 0o644)
}

// fund gives each account so little that a few transfers will be overdrafts.
func (d *demo) fund(ctx context.Context) error {
	var deposits []*pb.Transfer
	for account := range uint32(accounts) {
		deposits = append(deposits, &pb.Transfer{To: 1 + account, Amount: 20_000})
	}
	session := Session{Ledger: d.ledger}
	for transfers := range slices.Chunk(deposits, itemsMax) {
		results, err := session.Post(ctx, transfers...)
		if err != nil {
			return err
		}
		d.books.Record(transfers, results)
	}
	return nil
}

// openStreams watches accounts that the load doesn't touch.
func (d *demo) openStreams(ctx context.Context) error {
	leader, err := d.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	for i := range uint32(d.streams) {
		stream, err := leader.Watch(ctx, &pb.WatchRequest{Account: accounts + 1 + i})
		if err != nil {
			return err
		}
		if _, err := stream.Recv(); err != nil {
			return err
		}
	}
	return nil
}

// load runs the clients, and prints their rate.
func (d *demo) load(ctx context.Context) error {
	d.begin = time.Now().Add(d.warmup)
	d.end = d.begin.Add(d.duration)
	group, loading := errgroup.WithContext(ctx)
	for range d.clients {
		// Goroutine: a client; ends with the measurement.
		group.Go(func() error { return d.client(loading) })
	}
	var killed *Node
	if d.killLeader {
		// Goroutine: kills the leader; ends midway.
		group.Go(func() (err error) {
			sleep(loading, d.warmup+d.duration/2)
			if killed, err = d.cluster.Leader(loading); err == nil {
				killed.Stop(os.Kill)
				fmt.Println("killed the leader at", killed.Address)
			}
			return err
		})
	}
	for last := time.Now(); time.Until(d.end) > time.Second && sleep(loading, time.Second); last = time.Now() {
		fmt.Printf("%10.0f transfers/s\n", float64(d.answered.Swap(0))/time.Since(last).Seconds())
	}
	if err := group.Wait(); err != nil {
		return err
	}
	rate := float64(d.latencies.TotalCount()) * float64(d.batch) / time.Since(d.begin).Seconds()
	ms := func(percentile float64) float64 { return float64(d.latencies.ValueAtPercentile(percentile)) / 1e3 }
	fmt.Printf("total: %.0f transfers/s, p50 %.2f ms, p99 %.2f ms, max %.2f ms\n", rate, ms(50), ms(99), ms(100))
	if killed != nil {
		return killed.Restart(ctx)
	}
	return nil
}

// client sends random transfers. It finishes its last request, since the audit needs every answer.
func (d *demo) client(ctx context.Context) error {
	session := Session{Ledger: d.ledger}
	transfers := make([]*pb.Transfer, d.batch)
	for i := range transfers {
		transfers[i] = &pb.Transfer{}
	}
	for time.Now().Before(d.end) {
		for _, t := range transfers {
			t.From, t.To = 1+rand.Uint32N(accounts), 1+rand.Uint32N(accounts)
			t.Amount = 1 + rand.Int64N(1000)
		}
		sent := time.Now()
		results, err := session.Post(ctx, transfers...)
		if err != nil {
			return err
		}
		if took := time.Since(sent); !sent.Before(d.begin) {
			d.mu.Lock()
			d.latencies.RecordValue(took.Microseconds())
			d.mu.Unlock()
		}
		d.books.Record(transfers, results)
		d.answered.Add(int64(d.batch))
	}
	return nil
}
