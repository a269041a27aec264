package result

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testenv"
)

func wrapV2(header headerV1, counts []byte) (string, error) {
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	err := binary.Write(w, binary.BigEndian, header)
	_, writing := w.Write(counts)
	if err := errors.Join(err, writing, w.Close()); err != nil {
		return "", err
	}
	wrapped := binary.BigEndian.AppendUint32(nil, cookieCompressedV2)
	wrapped = binary.BigEndian.AppendUint32(wrapped, uint32(packed.Len()))
	return base64.StdEncoding.EncodeToString(append(wrapped, packed.Bytes()...)), nil
}

// wideHistogram returns a histogram whose header states a size of its counts.
func wideHistogram(t *testing.T, digits, statedBytes int32, counts []byte) string {
	t.Helper()
	text, err := wrapV2(headerV1{Cookie: cookieV2, PayloadBytes: statedBytes, Digits: digits, Lowest: 1, Highest: 1e14, Ratio: 1}, counts)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func taggedLog(tags int) (log string) {
	for i := range tags {
		log += logLine(fmt.Sprint("t", i), 0, 1)
	}
	return log
}

func TestHistogramFilesBeyondALimit(t *testing.T) {
	const fault = "# fault: at 1 s for 1 s: kill\n"
	empty := "0,1,0," + wideHistogram(t, 5, 1<<20, make([]byte, 1<<20)) + "\n"
	const half = valuesMax/2 + 1
	full := "0,1,0," + wideHistogram(t, 5, half, bytes.Repeat(varints(1), half)) + "\n"
	for want, text := range map[string]string{
		"unpack to more than 16 MiB plus 16 times": strings.Repeat(empty, 20),
		"more than 4,000,000 lines":                plainLog + strings.Repeat("\n", linesMax),
		"more than 10,000 faults":                  plainLog + strings.Repeat(fault, faultsMax+1),
		"at most 100,000 in all":                   taggedLog(histogramsMax) + strings.Repeat(fault, 1001),
		"more than 5,000,000 items":                `{"statusCodeDistribution":{},"details":[0` + strings.Repeat(",0", itemsMax+1) + "]}",
		"more than 64 MiB of text besides":         plainLog + strings.Repeat("#", fileBytesMax),
		"more than 4,000,000 different latencies":  "Tag=a," + full + "Tag=b," + full,
		"f:3: more latencies than can be counted":  strings.Repeat("0,1,0,"+wideHistogram(t, 3, 9, varints(1<<62-1))+"\n", 3),
		"want times in seconds":                    strings.Replace(plainLog, "1.250", strings.Repeat("9", 400), 1),
	} {
		if _, err := histogramsIn(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestResultsBeyondALimit(t *testing.T) {
	list := func(name string, n int) string { return `"` + name + `":[null` + strings.Repeat(",{}", n) + "]" }
	for want, field := range map[string]string{
		"more than 1,000,000 items in one": list("node_details", listItemsMax),
		"more than 32 nodes":               list("node_details", nodesMax),
		"more than 10,000 events":          list("events", faultsMax),
		"has 5 digits, want at most 3":     `"histogram":"` + wideHistogram(t, 5, 1, []byte{2}) + `"`,
		"unpack to more than":              `"histogram":"` + wideHistogram(t, 3, 1<<30, nil) + `"`,
	} {
		name := filepath.Join(t.TempDir(), "f")
		if err := os.WriteFile(name, []byte(`{"schema":1,`+field+"}"), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadFile(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestOnlyItemsAreCounted(t *testing.T) {
	if inLists, most := countItems([]byte(`{"a":"[,\",,","b":[1,[2,3]],"c":{},"d":0}, ]`)); inLists != 2 || most != 4 {
		t.Errorf("%d commas in lists and at most %d items, want 2 and 4", inLists, most)
	}
}

func TestEmptyBucketsTakeNoMemory(t *testing.T) {
	counts := append(binary.AppendVarint(nil, -3_000_000), 2)
	log := strings.Repeat("0,1,0,"+wideHistogram(t, 5, int32(len(counts)), counts)+"\n", 10)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := histogramsIn(t, log)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; err != nil || used > 24<<20 {
		t.Errorf("%d bytes for ten values (%v), want less than the buckets of one histogram", used, err)
	}
}

func TestOnlyOtherTextCountsTowardsTheLimit(t *testing.T) {
	text := plainLog + "#" + strings.Repeat("x", fileBytesMax-len(plainLog))
	if all, err := histogramsIn(t, text); err != nil || len(all) != 1 {
		t.Errorf("%d histograms in %d bytes, %v, want one", len(all), len(text), err)
	}
}

// TestLongLog: a log may be larger than a file of results, and its intervals don't keep their
// buckets.
func TestLongLog(t *testing.T) {
	counts, random := make([]byte, 30_000), rand.New(rand.NewPCG(1, 1))
	var n uint64
	for i := range counts {
		count := random.Uint64N(64)
		counts[i], n = byte(2*count), n+count
	}
	histogram := wideHistogram(t, 3, int32(len(counts)), counts)
	// [TestOnlyOtherTextCountsTowardsTheLimit] crosses the limit in the default form.
	logBytes := testenv.Sample(fileBytesMax/8, fileBytesMax)
	var log strings.Builder
	seconds := 0
	for ; log.Len() <= logBytes; seconds++ {
		fmt.Fprintf(&log, "%d,1,0,%s\n", seconds, histogram)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	all, err := histogramsIn(t, log.String())
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}
	r, err := all[0].Result(Unit(time.Nanosecond))
	if want := n * uint64(seconds); err != nil || r.Ops != want || len(r.Series) != seconds {
		t.Errorf("%d latencies in %d intervals, %v, want %d in %d", r.Ops, len(r.Series), err, want, seconds)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > uint64(14*logBytes) {
		t.Errorf("%d bytes allocated, want less than the buckets of all intervals", used)
	}
}

func TestIgnoredCommentsAreSummedUp(t *testing.T) {
	text := taggedLog(2) + strings.Repeat("#fault:\n", 5) + strings.Repeat("# fault: at 99 s for 1 s: late\n", 200)
	all, err := histogramsIn(t, text)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range all {
		r, err := h.Result(Unit(time.Microsecond))
		if err != nil || len(r.Ignored) != ignoredMax+1 || !strings.Contains(r.Ignored[ignoredMax], "195 more") {
			t.Errorf("%q, %v, want ten warnings and the number of the others", r.Ignored, err)
		}
	}
}
