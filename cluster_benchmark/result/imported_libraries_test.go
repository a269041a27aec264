package result

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const librariesDir = "testdata/libraries"

// TestFilesOfOfficialLibraries reads what HdrHistogram's libraries wrote: Java 2.2.2, JavaScript
// 3.0.1, C 0.12.1, Rust 7.6.0, Python 0.10.8, and .NET 2.5.0 and its source of March 2026. Each file
// has the latencies 1 ms, 2 ms and so on to 100 ms, in microseconds or, as doubles, in seconds.
func TestFilesOfOfficialLibraries(t *testing.T) {
	// The other files have no usable times.
	seconds := map[string]float64{
		"c-entries": 3, "c-epoch": 3, "c-no-header": 3, "c-one-entry": 3, "c-uptime": 3,
		"dotnet-2.5-recorder": 3, "dotnet-decimal-commas": 3, "dotnet-recorder": 3,
		"java-double-recorder": 3, "java-given-times": 3, "java-recorder": 3, "java-recorder-before-base-time": 3,
		"javascript-given-times": 3, "javascript-readme": 1.122, "javascript-recorder": 3,
		"python-stamped": 3, "rust-compressed": 3, "rust-growing": 3, "rust-uncompressed": 3,
	}
	files, err := os.ReadDir(librariesDir)
	if err != nil || len(files) < len(seconds) {
		t.Fatalf("%d files, %v", len(files), err)
	}
	near := func(got, want, share float64) bool { return math.Abs(got-want) <= share*want }
	for _, file := range files {
		t.Run(file.Name(), func(t *testing.T) {
			all, err := ReadHistograms(filepath.Join(librariesDir, file.Name()))
			if err != nil || len(all) != 1 {
				t.Fatalf("%d histograms, %v, want one", len(all), err)
			}
			unit := time.Microsecond
			if strings.Contains(file.Name(), "double") {
				unit = time.Second
			}
			r, err := all[0].Result(Unit(unit))
			l := r.Latency
			if err != nil || r.Ops != 100 || !near(l.P50, 50e3, 0.002) || !near(l.P99, 99e3, 0.002) || !near(l.Max, 100e3, 0.002) {
				t.Errorf("%d latencies with %+v, %v", r.Ops, l, err)
			}
			name, isLog := strings.CutSuffix(file.Name(), ".hlog")
			if isLog && !near(l.Mean, 50.5e3, 0.002) {
				t.Errorf("a mean of %g µs, want 50,500", l.Mean)
			}
			// Recorders took their times from the clock.
			want := seconds[name]
			if !near(r.Duration, want, 0.1) || !near(r.ImportedPerS, ratio(100, want), 0.1) || (len(r.Series) > 0) != (want > 0) {
				t.Errorf("%g op/s in %d intervals and %g s, want %g s", r.ImportedPerS, len(r.Series), r.Duration, want)
			}
			if want > 0 && !slices.ContainsFunc(r.Series, func(i Interval) bool { return near(i.Max, 100e3, 0.002) }) {
				t.Errorf("the series %+v lacks the maximum", r.Series)
			}
		})
	}
}

func TestTagsKeepTheirOwnTimes(t *testing.T) {
	untimed := strings.Replace(logLine("all; so far", 0, 1), "0.250,1.000", "9223372036854776.000,-9223372036854776.000", 1)
	run := func(start string, first int) string {
		return "#[StartTime: " + start + "]\n" + untimed + logLine("read", first, 1)
	}
	all, err := histogramsIn(t, run("1700000000", 1_700_000_000)+run("1700000001", 1_700_000_001))
	if err != nil || len(all) != 2 || all[0].Tag != "all; so far" {
		t.Fatalf("%d histograms, %v", len(all), err)
	}
	if all[0].perS != 0 || all[1].perS != 100 {
		t.Errorf("%g and %g op/s, want none and 100", all[0].perS, all[1].perS)
	}
	if r, err := all[1].Result(Unit(time.Microsecond)); err != nil || r.Duration != 2 {
		t.Errorf("a series of %g s, %v, want 2", r.Duration, err)
	}
}

func TestDamagedHistogramsOfOfficialLibraries(t *testing.T) {
	lastOf := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(librariesDir, name+".hlog"))
		if err != nil {
			t.Fatal(err)
		}
		text = bytes.ReplaceAll(text, []byte{0}, nil) // .NET writes UTF-16
		data, err := base64.StdEncoding.AppendDecode(nil, text[bytes.LastIndexByte(text, ',')+1:])
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	d := newDecoder(1 << 20)
	decode := func(data []byte) error {
		_, _, err := d.decodeLogged(base64.StdEncoding.EncodeToString(data))
		return err
	}
	for _, name := range []string{"dotnet-plain", "dotnet-2.5-recorder", "java-double", "java-plain", "rust-uncompressed"} {
		data := lastOf(name)
		for size := range data {
			if decode(data[:size]) == nil {
				t.Errorf("%s: %d of %d bytes pass for a histogram", name, size, len(data))
			}
		}
		if err := decode(data); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}

	// Only the .NET library may omit the checksum.
	unchecked := lastOf("java-plain")
	unchecked = unchecked[:len(unchecked)-4]
	binary.BigEndian.PutUint32(unchecked[4:], uint32(len(unchecked)-wrappingBytes))
	if decode(unchecked) == nil {
		t.Error("a histogram of Java passes without its checksum")
	}

	for _, wrong := range []float64{0, -1, math.NaN(), math.Inf(1)} {
		header := headerV1{Cookie: cookieV2, Digits: 3, Lowest: 1, Highest: 2, Ratio: wrong}
		data, _ := binary.Append(lastOf("java-double")[:doubleHeaderBytes], binary.BigEndian, header)
		if err := decode(data); err == nil || !strings.Contains(err.Error(), "a conversion ratio of") {
			t.Errorf("a ratio of %g: %v", wrong, err)
		}
	}
}
