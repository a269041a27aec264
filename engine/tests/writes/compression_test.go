package writes

import (
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// mode is one of the two ways through a leader's write path: without compression, or with it.
type mode struct{ compression engine.Compression }

func (m mode) adjust(cfg *engine.Config) {
	cfg.Compression = m.compression
	if m.compression != engine.CompressionNone {
		// Helper goroutines compress only if the leader takes more than two batches at once, and
		// these tests write too little for that in frames of the default size.
		cfg.FrameBytesMax = 8 << 10
	}
}

func (m mode) options() testbed.Options { return testbed.Options{Adjust: m.adjust} }

// compressions has a setting for each mode. The write path is the same for both algorithms. With
// the faster S2, the leader would often be done before a helper has started.
var compressions = []engine.Compression{engine.CompressionNone, engine.CompressionZstd}

// eachCompression runs a test in each mode, in virtual time.
func eachCompression(t *testing.T, test func(*testing.T, mode)) {
	t.Helper()
	for _, c := range compressions {
		testbed.RunVirtually(t, c.String(), func(t *testing.T) { test(t, mode{c}) })
	}
}
