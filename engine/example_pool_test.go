package engine_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
)

// All requests of a server share one pool. Each deposit counts once, even if the leader changes.
func ExampleNewSessionPool() {
	node, err := alone(&deposits{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	pool := engine.NewSessionPool(node)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	var requests sync.WaitGroup
	for range 10 {
		requests.Go(func() {
			if _, err := pool.Do(ctx, []byte("5")); err != nil {
				fmt.Println(engine.FateOf(err), err)
			}
		})
	}
	requests.Wait()
	result, err := pool.Do(ctx, []byte("100"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)
	if err := pool.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: 150
}
