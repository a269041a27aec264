package main

import (
	"context"
	"testing"

	"github.com/lni/dragonboat/v4"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
)

func TestStateInPebble(t *testing.T) {
	targettest.StateInPebble{
		Name: setting.DragonboatPebbleState, Open: withDatabase().Start,
		Stored: func(c target.Target) (writes []string, err error) {
			events, err := c.(*cluster).Nodes[0].db.Page(1)
			for _, e := range events {
				writes = append(writes, string(e.Data))
			}
			return writes, err
		},
		Snapshot: func(ctx context.Context, c target.Target) error {
			n := c.(*cluster).Nodes[0]
			_, err := n.host.SyncRequestSnapshot(ctx, n.group, dragonboat.SnapshotOption{})
			return err
		},
	}.Test(t)
}
