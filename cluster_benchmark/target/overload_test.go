package target_test

import (
	"context"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
)

func TestOverload(t *testing.T) {
	t.Parallel()
	targettest.Overload(t, func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
		return target.Open(ctx, setting.Millrace, s, site)
	})
}
