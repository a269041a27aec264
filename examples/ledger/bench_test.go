package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// BenchmarkCallers compares ways to send transfers to three processes. Each iteration is a round
// that measures all of them, and the results are medians:
//
//	go test -run '^$' -bench Callers -benchtime 6x
func BenchmarkCallers(b *testing.B) {
	cluster := startCluster(b)
	conn := must(cluster.Dial())
	defer conn.Close()
	ledger := pb.NewLedgerClient(conn)
	shared := client.New(ledger, client.Config{})
	defer shared.Close(b.Context())
	account := func() uint32 { return 1 + rand.Uint32N(100_000) }
	sessions := slices.Repeat([]client.Session{{Ledger: ledger}}, 1024)
	var full []*pb.Transfer
	for range 1024 {
		full = append(full, &pb.Transfer{To: account(), Amount: 1})
	}
	var paid atomic.Int64
	join := func(ctx context.Context, _ int) int {
		must(shared.Transfer(ctx, client.Transfer{To: account(), Amount: 1}))
		return 1
	}
	rounds := map[string][]float64{}
	for b.Loop() {
		each := measure(1024, &paid, func(ctx context.Context, i int) int { return len(must(sessions[i].Post(ctx, full[i]))) })
		some, many := measure(1024, &paid, join), measure(16384, &paid, join)
		whole := measure(64, &paid, func(ctx context.Context, i int) int { return len(must(sessions[i].Post(ctx, full...))) })
		for unit, value := range map[string]float64{
			"single/s": each, "joined-1024/s": some, "joined-16384/s": many, "full/s": whole,
			"joined-1024/single": some / each, "joined-16384/full": many / whole,
		} {
			rounds[unit] = append(rounds[unit], value)
		}
	}
	for unit, values := range rounds {
		slices.Sort(values)
		b.ReportMetric((values[(len(values)-1)/2]+values[len(values)/2])/2, unit)
	}
	for _, n := range cluster {
		if got := -must(client.Repeat(b.Context(), n.GetBalances, &pb.GetBalancesRequest{Accounts: []uint32{0}})).Balances[0]; got != paid.Load() {
			b.Errorf("node %s has paid %d transfers, want %d", n.Address, got, paid.Load())
		}
	}
}

// measure repeats a call, which returns its number of transfers, and returns their rate. Each
// caller has a context of its own that can be canceled, as in a server.
func measure(callers int, paid *atomic.Int64, call func(ctx context.Context, caller int) int) float64 {
	var running sync.WaitGroup
	var over atomic.Bool
	before, began := paid.Load(), time.Now()
	time.AfterFunc(2*time.Second, func() { over.Store(true) })
	for i := range callers {
		running.Go(func() {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			transfers := 0
			for !over.Load() {
				transfers += call(ctx, i)
			}
			paid.Add(int64(transfers))
		})
	}
	running.Wait()
	return float64(paid.Load()-before) / time.Since(began).Seconds()
}
