package main

import (
	"testing"

	"github.com/millrace/millrace/engine"
)

func TestWritesContinueAfterAnEviction(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: 1, ClusterID: "shards", Dir: t.TempDir(), Listen: "127.0.0.1:0", SessionsMax: 1,
	}})
	check(err)
	defer host.Close()
	ctx, s := t.Context(), &store{host: host}
	check(s.join(ctx, number("key")))
	node, _ := host.Group(number("key"))
	check(node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})))
	_, err = node.WaitLeader(ctx)
	check(err)

	check(s.set(ctx, "key", "before"))
	_, err = node.OpenSession(ctx)
	check(err)
	check(s.set(ctx, "key", "after"))
}
