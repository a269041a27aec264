package engine

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/engine/storagetest"
)

// TestLogsConform: the engine's own logs pass the tests for a user's log.
func TestLogsConform(t *testing.T) {
	t.Parallel()
	t.Run("directory", func(t *testing.T) {
		storagetest.Log(t, storagetest.LogConfig{Removes: true, New: func(t testing.TB) storagetest.LogPlace {
			c, err := Config{
				NodeID: 7, ClusterID: "conformance", Dir: filepath.Join(t.TempDir(), "node"), Listen: "127.0.0.1:0",
				SegmentBytes: 64 << 10, // each of the many logs fills a spare segment with zeros
			}.withDefaults()
			if err != nil {
				t.Fatal(err)
			}
			return storagetest.LogPlace{Open: func() (contract.Log, error) {
				// The log is configured as that of a lone node, but the tests use several groups.
				cfg := c.storage(loneRules(nil))
				cfg.OnlyGroup = 0
				files, err := storage.Open(cfg)
				if err != nil {
					return nil, err
				}
				return files.Log(), nil
			}}
		}})
	})
	t.Run("memory", func(t *testing.T) {
		storagetest.Log(t, storagetest.LogConfig{Forgets: true, Removes: true, New: func(testing.TB) storagetest.LogPlace {
			return storagetest.LogPlace{Open: func() (contract.Log, error) { return MemoryLog(), nil }}
		}})
	})
}
