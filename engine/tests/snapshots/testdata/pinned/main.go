// Command pinned writes the data that pinned_test.go reads: three nodes of 0.19 that were kept at
// protocol level 5, with times, member data, a session and an export. In a checkout of 4215188d:
//
//	go run PATH/main.go DIR && tar czf pinned-4215188d.tar.gz -C DIR .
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
	"time"

	"github.com/millrace/millrace/engine"
)

// journal stores lines, and answers each with its number.
type journal struct{ lines []string }

func (j *journal) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		j.lines = append(j.lines, string(e.Data))
		results[i].Data = fmt.Append(nil, len(j.lines))
	}
	return nil
}

func (j *journal) Snapshot() (engine.SnapshotSource, error) {
	text := strings.Join(j.lines, "\n")
	return engine.SnapshotFunc(func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	}), nil
}

func (j *journal) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	j.lines = strings.Split(string(text), "\n")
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
	var members []*engine.Raft
	var nodes []engine.Node
	for id := engine.NodeID(1); id <= 3; id++ {
		cfg := engine.Config{
			NodeID: id, ClusterID: "pinned", Dir: filepath.Join(dir, fmt.Sprint(id)), Listen: fmt.Sprint("127.0.0.1:1831", id),
			ProtocolLevel: 5, EntryTime: time.Hour, MemberData: fmt.Sprint("node ", id), SegmentBytes: 8 << 10, SpareBytes: -1,
		}
		if id == 3 { // its log begins after its snapshot
			cfg.Keep.Entries = -1
		}
		members = append(members, must(engine.Open(cfg, new(journal))))
		nodes = append(nodes, engine.Node{ID: id, Address: cfg.Listen})
	}
	check(members[0].Initialize(ctx, engine.NewMembership(nodes...)))
	leader := members[must(members[0].WaitLeader(ctx)).ID-1]
	time.Sleep(3 * time.Second) // for the member data

	session := must(leader.OpenSession(ctx))
	result := must(leader.Submit(ctx, engine.Proposal{Data: []byte("first"), Session: session}))
	used := must(json.Marshal(map[string]any{"Session": session.ID(), "LogID": result.LogID, "Data": result.Data}))
	check(os.WriteFile(filepath.Join(dir, "session.json"), used, 0o644))
	check(members[2].WaitApplied(ctx, result.LogID.Index))
	must(members[2].Export(ctx, filepath.Join(dir, "export")))
	must(members[2].Trigger().Snapshot(ctx))

	result = must(leader.Propose(ctx, []byte("second")))
	for _, r := range members {
		must(r.Wait(ctx, engine.FlushedAtLeast(result.LogID.Index)))
	}
	for _, r := range members {
		check(r.Close())
	}
}
