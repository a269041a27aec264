package main

import (
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// Remove has closed the member when it finds that the host was added again. The test gets that
// state without the race, by closing a member that has never left.
func TestShardThatHasReturnedIsOpenedAgain(t *testing.T) {
	t.Parallel()
	const group = 1
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var nodes []engine.Node
	for id := range engine.NodeID(3) {
		nodes = append(nodes, engine.Node{ID: id + 1, Address: loopback.Address(t)})
	}
	var stores []*store
	for _, n := range nodes {
		cfg := engine.Config{NodeID: n.ID, ClusterID: "shards", Dir: t.TempDir(), Listen: n.Address}
		host, err := engine.OpenHost(engine.HostConfig{Config: cfg})
		check(err)
		defer host.Close()
		s := &store{host: host, nodes: nodes}
		check(s.join(t.Context(), group))
		stores = append(stores, s)
	}
	for _, s := range stores {
		check(s.form(t.Context(), group))
	}
	for _, s := range stores {
		_, err := s.member(group).raft.WaitLeader(t.Context())
		check(err)
	}
	s := stores[0]
	check(s.member(group).raft.Close())

	if err := s.leave(t.Context(), group); err == nil {
		t.Fatal("a member was removed")
	}
	if s.member(group) == nil {
		t.Fatal("the shard stays closed")
	}
	_, err := s.member(group).raft.WaitLeader(t.Context())
	check(err)
}
