package pebblestate

import (
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/millrace/millrace/engine"
)

// fatalLogger passes on the message that would end the process.
type fatalLogger struct{ said chan string }

func (fatalLogger) Infof(string, ...any)                {}
func (fatalLogger) Errorf(string, ...any)               {}
func (l fatalLogger) Fatalf(format string, args ...any) { l.said <- fmt.Sprintf(format, args...) }

// TestFailureDuringAStall: the first flush fails once an update waits for it. Its retry succeeds,
// so that the test can end.
func TestFailureDuringAStall(t *testing.T) {
	stalled := make(chan struct{})
	var first sync.Once
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) (err error) {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			first.Do(func() { <-stalled; err = syscall.ENOSPC })
		}
		return err
	}))
	noteStall, logger := sync.OnceFunc(func() { close(stalled) }), fatalLogger{make(chan string, 1)}
	s, err := Open("state", &pebble.Options{
		FS: fs, Logger: logger, MemTableSize: 1 << 20,
		EventListener: &pebble.EventListener{WriteStallBegin: func(pebble.WriteStallBeginInfo) { noteStall() }},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for index := engine.Index(1); err == nil; index++ {
		err = s.Update(engine.LogID{Index: index}, func(b *Batch) error {
			b.Set(fmt.Append(nil, index), make([]byte, 64<<10))
			return nil
		})
	}
	if len(logger.said) == 0 || !strings.Contains(<-logger.said, "no space left") {
		t.Errorf("the process was not ended; Update returned %v after the retry", err)
	}
}
