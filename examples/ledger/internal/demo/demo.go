package demo

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

type demo struct {
	batch, clients, streams int
	warmup, duration, rest  time.Duration
	killLeader, faults      bool
	hgrm, hlog              string
	rate                    int
	rateHlog                string
	parent                  string

	cluster Cluster
	ledger  pb.LedgerClient
	books   Books
	meter   *meter    // of the waiting clients
	paced   *meter    // of the caller at a fixed rate; nil without one
	end     time.Time // of the measurement
	calm    span      // the sum of the rests between faults

	// traffic is read-locked from the start of a request until its answer is in the books. An
	// audit takes the write lock.
	traffic sync.RWMutex
}

// Run is the command "ledger demo".
func Run(ctx context.Context, args []string) error {
	d := &demo{}
	flags := flag.NewFlagSet("ledger demo", flag.ExitOnError)
	flags.IntVar(&d.batch, "batch", 1024, "transfers in a request")
	flags.IntVar(&d.clients, "clients", 64, "clients, each with one request at a time")
	flags.IntVar(&d.streams, "streams", 0, "idle streams on the leader")
	flags.DurationVar(&d.warmup, "warmup", time.Second, "time under load before the measurement")
	flags.DurationVar(&d.duration, "duration", 10*time.Second, "time of the measurement")
	flags.BoolVar(&d.killLeader, "kill-leader", false, "kill the leader midway, and restart it for the audit")
	flags.StringVar(&d.hgrm, "hgrm", "ledger.hgrm", "`file` for the histogram of the requests' latencies")
	flags.StringVar(&d.hlog, "hlog", "", "`file` for an interval log, which \"bench.sh report\" draws (with -faults, ledger.hlog)")
	flags.BoolVar(&d.faults, "faults", false, "kill, freeze, restart and overload the nodes, again and again")
	flags.DurationVar(&d.rest, "rest", 10*time.Second, "time between two faults; each lasts half as long")
	flags.IntVar(&d.rate, "rate", 0, "transfers per second of a further caller, which doesn't wait for answers; none by default")
	flags.StringVar(&d.rateHlog, "rate-hlog", "ledger-rate.hlog", "`file` for the interval log of the caller at -rate")
	flags.StringVar(&d.parent, "dir", ".", "`directory` in which the nodes get a temporary one, and the logs of a long pause are kept")
	flags.Parse(args)
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("arguments %q, want only flags", flags.Args())
	case d.batch < 1 || d.batch > pb.ItemsMax:
		return fmt.Errorf("-batch %d, want 1 to %d", d.batch, pb.ItemsMax)
	case d.clients < 1 || d.clients > 4096:
		return fmt.Errorf("-clients %d, want 1 to 4096, the number of sessions that the cluster keeps", d.clients)
	case d.streams < 0 || d.streams > accounts:
		return fmt.Errorf("-streams %d, want 0 to %d", d.streams, accounts)
	case d.rate < 0 || d.rate > rateMax:
		return fmt.Errorf("-rate %d, want 0 to %d", d.rate, rateMax)
	case d.warmup < 0 || d.duration <= 0:
		return fmt.Errorf("-warmup %v and -duration %v, want 0 or more, and more than 0", d.warmup, d.duration)
	case d.faults && (d.rest <= 0 || d.rest >= d.duration):
		return fmt.Errorf("-rest %v and -duration %v leave no time for a fault, want a positive rest and a longer duration, such as 2m", d.rest, d.duration)
	case d.faults && d.killLeader:
		return errors.New("-faults and -kill-leader, want one of them")
	case d.faults:
		d.hlog = cmp.Or(d.hlog, "ledger.hlog")
	}
	intervals, err := os.Create(cmp.Or(d.hlog, os.DevNull))
	if err != nil {
		return fmt.Errorf("-hlog: %w", err)
	}
	defer intervals.Close()
	d.meter = newMeter(intervals, d.batch)
	if d.rate > 0 {
		pacedIntervals, err := createBeside(d.rateHlog, intervals)
		if err != nil {
			return fmt.Errorf("-rate-hlog: %w", err)
		}
		defer pacedIntervals.Close()
		d.paced = newMeter(pacedIntervals, 1)
	}
	if err := os.WriteFile(d.hgrm, nil, 0o644); err != nil {
		return fmt.Errorf("-hgrm: %w", err)
	}
	dir, err := os.MkdirTemp(d.parent, "ledger-data-")
	if err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	defer os.RemoveAll(dir)
	err = d.run(ctx, dir)
	return cmp.Or(context.Cause(ctx), err) // an interrupt explains any other error
}

// createBeside creates an interval log, unless its lines would mix with those of the other one.
func createBeside(name string, other *os.File) (*os.File, error) {
	own, _ := os.Stat(name)
	if taken, err := other.Stat(); err == nil && taken.Mode().IsRegular() && os.SameFile(own, taken) {
		return nil, fmt.Errorf("%q is the file of -hlog, want another", name)
	}
	return os.Create(name)
}

func (d *demo) run(ctx context.Context, dir string) error {
	defer d.cluster.Close()
	// The nodes' defaults suit the default load. A larger one must still be measured, not refused.
	var flags []string
	if bytes := d.clients * d.batch * transferBytes; bytes > 1<<20 {
		flags = append(flags, fmt.Sprint("-bytes-max=", bytes))
	}
	sessions := d.clients
	if d.faults {
		sessions *= surge
	}
	if d.rate > 0 {
		sessions += pacedSessions
	}
	if sessions > 4096 {
		flags = append(flags, fmt.Sprint("-sessions-max=", sessions))
	}
	if err := d.cluster.Start(ctx, dir, flags...); err != nil {
		return err
	}
	fmt.Printf("nodes at %v; %d clients, with requests of %d\n", d.cluster.addresses(), d.clients, d.batch)
	conn, err := d.cluster.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	d.ledger = pb.NewLedgerClient(conn)
	for _, step := range []func(context.Context) error{d.fund, d.openStreams, d.load, d.audit} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	fmt.Printf("audit passed: %d accounts on 3 nodes match the answers, of which %d were overdrafts\n", accounts, d.books.declined)
	if d.hlog != "" {
		fmt.Println("interval log:", d.hlog)
	}
	if d.rate > 0 {
		fmt.Println("interval log at the fixed rate:", d.rateHlog)
	}
	fmt.Println("histogram:", d.hgrm)
	return os.WriteFile(d.hgrm, d.meter.percentiles(), 0o644)
}

// fund gives each account so little that a few transfers will be overdrafts.
func (d *demo) fund(ctx context.Context) error {
	var deposits []*pb.Transfer
	for account := range uint32(accounts) {
		deposits = append(deposits, &pb.Transfer{To: 1 + account, Amount: 20_000})
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	session := client.Session{Ledger: d.ledger}
	for transfers := range slices.Chunk(deposits, pb.ItemsMax) {
		results, err := session.Post(ctx, transfers...)
		if err != nil {
			return err
		}
		d.books.Record(transfers, results)
	}
	return session.Close(ctx)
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
