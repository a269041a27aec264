package sealing

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/zstd"
)

func numberedLines(size int) (text []byte) {
	for i := 0; len(text) < size; i++ {
		text = fmt.Appendf(text, "line %d of many\n", i*i)
	}
	return text[:size]
}

func checkZstd(t *testing.T, text []byte) {
	t.Helper()
	stored := Compress(nil, text, Zstd)
	var h zstd.Header
	if err := h.Decode(stored); err != nil || !h.HasFCS || h.FrameContentSize != uint64(len(text)) {
		t.Errorf("%d bytes have the header %+v, which must state their size: %v", len(text), h, err)
	}
	got, err := Decompress(make([]byte, 0, len(text)), stored, Zstd)
	if err != nil || !bytes.Equal(got, text) {
		t.Errorf("%d bytes don't come back: %v", len(text), err)
	}
}

// useProcessors makes zstd behave as in a process that began with n processors.
func useProcessors(t *testing.T, n int) {
	processors, decoder := runtime.GOMAXPROCS(n), zstdDecoder
	zstdDecoder = newZstdDecoder()
	t.Cleanup(func() {
		runtime.GOMAXPROCS(processors)
		zstdDecoder = decoder
	})
}

func TestZstdAroundItsBlockAndWindowSizes(t *testing.T) {
	text := numberedLines(8<<20 + 1)
	for _, size := range []int{1, 256, 64 << 10, 128 << 10, 4 << 20, 8 << 20} {
		for n := size - 1; n <= size+1; n++ {
			checkZstd(t, text[:n])
		}
	}
}

// dropZstdEncoders makes the next call build an encoder.
func dropZstdEncoders() {
	idleZstdEncoder.Store(nil)
	runtime.GC()
	runtime.GC() // a pool keeps its items for one more cycle
}

// Each helper of a leader has an encoder, so their size decides how much memory the leader needs.
func TestZstdEncoderIsSizedForItsInput(t *testing.T) {
	for _, size := range []int{128 << 10, 600 << 10, 1<<20 + 100} {
		text, dst := numberedLines(size), make([]byte, 0, size)
		dropZstdEncoders()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		Compress(dst, text, Zstd)
		runtime.ReadMemStats(&after)
		if got, want := int(after.TotalAlloc-before.TotalAlloc), 2*size+3<<19; got > want {
			t.Errorf("an input of %d bytes took %d bytes, want at most %d", size, got, want)
		}
	}
}

// The input ends as it begins, so a window that is too small would miss a match. The sizes rise and
// then fall, so the idle encoder is first too small, and then larger than needed.
func TestZstdWindowDoesNotChangeTheBytes(t *testing.T) {
	widest, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderCRC(false), zstd.WithSingleSegment(true), zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	var sizes []int
	for _, window := range zstdWindows {
		sizes = append(sizes, window-1, window, window+8<<10)
	}
	dropZstdEncoders()
	for _, size := range append(sizes, 1<<20, 100<<10, 10<<10) {
		text, ends := make([]byte, size), numberedLines(4<<10)
		copy(text, ends)
		copy(text[size-len(ends):], ends)
		var want bytes.Buffer
		widest.ResetContentSize(&want, int64(size))
		_, err := widest.Write(text)
		if err := errors.Join(err, widest.Close()); err != nil {
			t.Fatal(err)
		}
		if got := Compress(nil, text, Zstd); !bytes.Equal(got, want.Bytes()) {
			t.Errorf("%d bytes become %d that differ from the %d of the default window",
				size, len(got), want.Len())
		}
	}
}

func TestZstdKeepsLittleMemoryAfterUse(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // a pool keeps its items for one more cycle
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	useProcessors(t, 64)
	text := numberedLines(4 << 20) // long enough for the calls to overlap
	var calls sync.WaitGroup
	for range 10 {
		calls.Go(func() { checkZstd(t, text) })
	}
	calls.Wait()
	kept := heap()
	if t.Logf("%d KiB stay", kept>>10); kept > 24<<20 {
		t.Error("want at most 24 MiB")
	}
}

// A program's tests may use zstd in any synctest bubble. The first use must be inside one,
// so this test runs in a fresh process, where no other test has built an encoder or a decoder.
func TestZstdInSeveralBubbles(t *testing.T) {
	const isChild = "MILLRACE_TEST_FRESH_PROCESS"
	if os.Getenv(isChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), isChild+"=1", "GOMAXPROCS=16")
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	text := numberedLines(2 << 20)
	for range 3 {
		synctest.Test(t, func(t *testing.T) {
			var calls sync.WaitGroup
			for range 24 {
				calls.Go(func() { checkZstd(t, text) })
			}
			calls.Wait()
		})
	}
}

// Each call takes long enough to be preempted.
func TestZstdUsesOneEncoderForEachProcessor(t *testing.T) {
	useProcessors(t, 1)
	const largest = len(zstdWindows) - 1
	pool := &zstdEncoders[largest]
	defer func(build func() any) { pool.New = build }(pool.New)
	var built atomic.Int32
	pool.New = func() any {
		built.Add(1)
		return newZstdEncoder(largest)
	}
	text := numberedLines(8 << 20)
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() { checkZstd(t, text) })
	}
	if calls.Wait(); built.Load() > 1 {
		t.Errorf("%d encoders were built, want at most one", built.Load())
	}
}
