package engine_test

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/millrace/millrace/engine"
)

// seats is the set of booked seats.
type seats map[string]bool

// Apply books the seats that each entry lists, and answers y or n for each seat.
func (s seats) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, entry := range entries {
		var answers []byte
		for seat := range strings.FieldsSeq(string(entry.Data)) {
			if s[seat] {
				answers = append(answers, 'n')
				continue
			}
			s[strings.Clone(seat)] = true // a substring would keep the whole entry in memory
			answers = append(answers, 'y')
		}
		results[i].Data = answers
	}
	return nil
}

// Put several commands in one entry. They share its cost, and take effect together and only once.
func ExampleSessionPool_Do_severalCommands() {
	ctx := context.Background()
	node, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "seats", Log: engine.MemoryLog(), Listen: "127.0.0.1:0"}, seats{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		log.Fatal(err)
	}
	pool := engine.NewSessionPool(node)
	defer pool.Close(ctx)

	result, err := pool.Do(ctx, []byte("1A 1B 1A"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(result.Data))
	// Output: yyn
}
