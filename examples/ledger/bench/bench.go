package bench

import (
	"github.com/millrace/millrace/cluster_benchmark/workload"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/ledger/accounts"
)

func init() { workload.Register(workload.Workload{Name: "ledger", New: open, Commands: commands}) }

func open(string) (engine.StateMachine, error) { return accounts.New(), nil }

// commands yields one for each of 100,000 accounts: a deposit, and a payment to another account.
func commands(yield func([]byte) bool) {
	for id := uint32(1); id <= 100_000; id++ {
		deposit := accounts.Append(accounts.NewCommand(2), accounts.Transfer{From: accounts.Outside, To: id, Amount: 100})
		if !yield(accounts.Append(deposit, accounts.Transfer{From: id, To: 1 + id*7919%100_000, Amount: 60})) {
			return
		}
	}
}
