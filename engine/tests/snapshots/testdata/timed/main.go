// Command timed writes the data that TestReleasedTimes reads: three hosts with two groups, times in
// their entries, and member data if the engine has that. It builds with every release from 60f17182
// on. In a checkout of commit C:
//
//	go run PATH/main.go DIR && tar czf timed-C.tar.gz -C DIR .
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
)

// diary stores each line with its entry's time.
type diary struct {
	mu   sync.Mutex
	text string
}

func (d *diary) Apply(entries []engine.Entry, _ []engine.Result) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range entries {
		d.text += fmt.Sprintf("%d %s\n", e.Time.UnixMilli(), e.Data)
	}
	return nil
}

func (d *diary) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.text
}

type page struct{ *strings.Reader }

func (page) Close() error { return nil }

func (d *diary) Snapshot() (engine.SnapshotSource, error) {
	return page{strings.NewReader(d.String())}, nil
}

func (d *diary) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.text = string(text)
	return err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func main() {
	ctx, dir := context.Background(), os.Args[1]
	var hosts []*engine.Host
	var nodes []engine.Node
	for id := engine.NodeID(1); id <= 3; id++ {
		cfg := engine.Config{
			NodeID: id, ClusterID: "timed", Dir: filepath.Join(dir, fmt.Sprint(id)), Listen: fmt.Sprint("127.0.0.1:1830", id),
			SegmentBytes: 8 << 10, SpareBytes: -1, EntryTime: time.Hour, Keep: engine.LogKeep{Entries: -1},
		}
		// The older releases lack this field, and ignore it.
		check(json.Unmarshal(fmt.Appendf(nil, `{"MemberData": "host %d"}`, id), &cfg))
		hosts = append(hosts, must(engine.OpenHost(engine.HostConfig{Config: cfg})))
		nodes = append(nodes, engine.Node{ID: id, Address: cfg.Listen})
	}
	for group := engine.GroupID(1); group <= 2; group++ {
		var members []*engine.Raft
		state := new(diary)
		for _, h := range hosts {
			state = new(diary)
			members = append(members, must(h.Open(group, engine.GroupConfig{}, state)))
		}
		last := members[2]
		check(last.Initialize(ctx, engine.NewMembership(nodes...)))
		must(last.WaitLeader(ctx))
		time.Sleep(3 * time.Second) // for the level and the member data
		for line := range 40 {
			time.Sleep(2 * time.Millisecond)
			result := must(last.Submit(ctx, engine.Proposal{Data: fmt.Appendf(nil, "group %d, line %d", group, line), Forward: true}))
			for _, r := range members {
				must(r.Wait(ctx, engine.AppliedAtLeast(result.LogID.Index)))
			}
			// Host 1 replays its whole log, and the others begin with a snapshot.
			if line == 20 {
				must(members[1].Trigger().Snapshot(ctx))
				must(members[2].Trigger().Snapshot(ctx))
			}
		}
		check(os.WriteFile(filepath.Join(dir, fmt.Sprint("state-", group, ".txt")), []byte(state.String()), 0o644))
		membership := must(json.Marshal(last.Membership().Membership))
		check(os.WriteFile(filepath.Join(dir, fmt.Sprint("membership-", group, ".json")), membership, 0o644))
	}
	for _, h := range hosts {
		check(h.Close())
	}
}
