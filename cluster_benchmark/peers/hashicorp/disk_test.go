package main

import (
	"context"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
)

func TestStateInPebble(t *testing.T) {
	targettest.StateInPebble{
		Name: setting.HashicorpPebbleState, Open: withDatabase().Start, LogCounts: true,
		Stored: func(c target.Target) (writes []string, err error) {
			events, err := c.(*cluster).Nodes[0].db.Page(1)
			for _, e := range events {
				writes = append(writes, string(e.Data))
			}
			return writes, err
		},
		Snapshot: func(_ context.Context, c target.Target) error {
			return c.(*cluster).Nodes[0].raft.Snapshot().Error()
		},
	}.Test(t)
}
