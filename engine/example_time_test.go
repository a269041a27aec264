package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/engine"
)

// lock is a state machine: a lock that a client holds for ten seconds, or longer if it asks again.
type lock struct {
	holder string
	until  time.Time
}

func (l *lock) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, entry := range entries {
		if entry.Time.IsZero() {
			return errors.New("entries have no time, so the lock would never expire; set Config.EntryTime")
		}
		if client := string(entry.Data); client == l.holder || !entry.Time.Before(l.until) {
			l.holder, l.until = client, entry.Time.Add(10*time.Second)
		}
		results[i].Data = []byte(l.holder)
	}
	return nil
}

func (l *lock) Tick(entry engine.Entry) error {
	if !entry.Time.Before(l.until) {
		l.holder = ""
	}
	return nil
}

// A lock with a lease, whose nodes are opened with Config.EntryTime. To test a state machine, give
// it entries with any times.
func ExampleTicker() {
	var sm engine.Ticker = new(lock)
	start := time.Date(2026, 12, 23, 8, 0, 0, 0, time.UTC)
	ask := func(seconds int, client string) {
		results := make([]engine.Result, 1)
		err := sm.Apply([]engine.Entry{{Data: []byte(client), Time: start.Add(time.Duration(seconds) * time.Second)}}, results)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%2d s: %s asks, %s holds the lock\n", seconds, client, results[0].Data)
	}
	ask(0, "Ann")
	ask(6, "Bob")
	ask(8, "Ann")
	ask(17, "Bob")
	ask(18, "Bob")
	if err := sm.Tick(engine.Entry{Time: start.Add(time.Minute)}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("released:", sm.(*lock).holder == "")
	fmt.Println(sm.Apply([]engine.Entry{{Data: []byte("Ann")}}, make([]engine.Result, 1)))
	// Output:
	//  0 s: Ann asks, Ann holds the lock
	//  6 s: Bob asks, Ann holds the lock
	//  8 s: Ann asks, Ann holds the lock
	// 17 s: Bob asks, Ann holds the lock
	// 18 s: Bob asks, Bob holds the lock
	// released: true
	// entries have no time, so the lock would never expire; set Config.EntryTime
}

// Advance the time of entries to the leader's clock, after an operator has checked that clock.
func ExampleRaft_TrustClock() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	cfg := engine.Config{NodeID: 1, ClusterID: "locks", Dir: dir, Listen: "127.0.0.1:0", EntryTime: time.Second}
	node, err := engine.Open(cfg, new(lock))
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		log.Fatal(err)
	}
	if _, err := node.WaitLeader(ctx); err != nil {
		log.Fatal(err)
	}
	entry, err := node.TrustClock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("written:", !entry.IsZero())
	// Output: written: true
}

// Move the state of a cluster whose time is far in the future to a new cluster with the right time.
func ExampleImportWithoutTime() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	old, _ := openLines(ctx, filepath.Join(dir, "old"))
	defer old.Close()
	if _, err := old.Propose(ctx, []byte("one")); err != nil {
		log.Fatal(err)
	}
	export := filepath.Join(dir, "export")
	_, err := old.Export(ctx, export)
	fmt.Println(err)

	cfg := engine.Config{NodeID: 1, ClusterID: "lines-2", Dir: filepath.Join(dir, "new"), Listen: "127.0.0.1:0"}
	members := engine.NewMembership(engine.Node{ID: 1, Address: "127.0.0.1:7000"})
	fmt.Println(engine.ImportWithoutTime(cfg, export, members))
	// Output:
	// <nil>
	// <nil>
}
