package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/millrace/millrace/engine"
)

// Mark bulk writes, so that other writes don't wait behind them.
func ExampleRaft_SubmitAsync() {
	ctx := context.Background()
	nodes, shelves, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	done, err := writeRows(ctx, nodes[leader], [][]byte{[]byte("cup"), []byte("book"), []byte("lamp")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("rows:", done)
	fmt.Println("last:", shelves[leader].get())
	// Output:
	// rows: 3
	// last: lamp
}

// writeRows writes rows in order, as bulk, and returns a count: rows[:done] are applied.
// After an error, continue with rows[done:] on the current leader. Some of those may be applied
// too, so repeating them in order must be harmless.
func writeRows(ctx context.Context, leader *engine.Raft, rows [][]byte) (done int, err error) {
	const waitingMax = 4096
	var waiting []chan error // the outcomes of the rows from done on
	for done < len(rows) {
		if next := done + len(waiting); next < len(rows) && len(waiting) < waitingMax {
			outcome := make(chan error, 1)
			row := engine.Proposal{Data: rows[next], Bulk: true}
			err := leader.SubmitAsync(ctx, row, func(_ engine.Result, err error) { outcome <- err })
			if err == nil {
				waiting = append(waiting, outcome)
				continue
			}
			// If the queue is full, wait for an earlier row to leave it, and send this one again.
			if !errors.Is(err, engine.ErrBusy) || len(waiting) == 0 {
				return done, err
			}
		}
		if err := <-waiting[0]; err != nil {
			return done, err
		}
		waiting = waiting[1:]
		done++
	}
	return done, nil
}
