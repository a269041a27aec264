package netio

import (
	"log/slog"
	"sync"
	"testing"

	"github.com/panjf2000/ants/v2"
	"github.com/panjf2000/gnet/v2/pkg/logging"
)

// TestDefaultPoolOfAntsStaysOpen: importing gnet closes that pool, which belongs to the program.
func TestDefaultPoolOfAntsStaysOpen(t *testing.T) {
	ran := make(chan struct{})
	if err := ants.Submit(func() { close(ran) }); err != nil {
		t.Fatal(err)
	}
	<-ran
	// End the pool's worker, which would count as a leak.
	if err := ants.ReleaseTimeout(waitTimeout); err != nil {
		t.Fatal(err)
	}
	ants.Reboot()
}

func TestLastingTaskOfAntsDelaysNoStart(t *testing.T) {
	pool, err := ants.NewPool(1)
	if err != nil {
		t.Fatal(err)
	}
	end := make(chan struct{})
	if err := pool.Submit(func() { <-end }); err != nil {
		t.Fatal(err)
	}
	pool.Release()
	open := make(chan struct{})
	awaitBriefly(func() {
		pool.Reboot()
		close(open)
	})
	close(end)
	<-open
	if err := pool.ReleaseTimeout(waitTimeout); err != nil {
		t.Errorf("the pool is not open after its task has ended: %v", err)
	}
}

// TestProgramKeepsDefaultLoggerOfGnet also starts transports at once, which must not restore each
// other's logger. It is not parallel, since the logger is global.
func TestProgramKeepsDefaultLoggerOfGnet(t *testing.T) {
	if eventLoops == 0 {
		t.Skip("gnet runs only with event loops")
	}
	defer logging.SetDefaultLoggerAndFlusher(logging.GetDefaultLogger(), logging.GetDefaultFlusher())
	log, flushed := newLogSink(), false
	own := gnetLogger{slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	logging.SetDefaultLoggerAndFlusher(own, func() error {
		flushed = true
		return nil
	})
	var starts sync.WaitGroup
	for range 4 {
		starts.Go(func() { start(t, testConfig(1), newSink()) })
	}
	starts.Wait()
	logging.Warnf("of the program")
	logging.Cleanup()
	if log.count("of the program") != 1 || log.count("level=") != 1 || !flushed {
		t.Errorf("flushed: %v; want that, and only the program's line in its log:\n%s", flushed, log.buf.String())
	}
}
