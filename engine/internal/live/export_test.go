package live

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

// TestExportEnds: an export whose context ends writes no more, whatever it has begun.
func TestExportEnds(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	f, err := (&endingFS{vfs.NewVolatile(), (&Server{}).ending(ctx)}).OpenFile("/state", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("x"), 0); err != nil {
		t.Errorf("before the context ends: %v", err)
	}
	cancel()
	if _, err := f.WriteAt([]byte("y"), 1); !errors.Is(err, context.Canceled) {
		t.Errorf("after the context has ended: %v", err)
	}
}
