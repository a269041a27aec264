package sites

import (
	"context"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// This has its own file so that a build with 0.11, which has no SessionPool, can leave it out.
func init() {
	pooledWrite = func(r *engine.Raft) writeFunc {
		pool := engine.NewSessionPool(r)
		return func(ctx context.Context, data []byte) error { return testbed.Err(pool.Do(ctx, data)) }
	}
}
