package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/leaks"
)

func TestMain(m *testing.M) {
	if isNode() {
		main()
		return
	}
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

func TestSmallRunHasAllMeasurements(t *testing.T) {
	t.Parallel()
	o := options{keys: 2000, missed: 500, rounds: 1, steady: 50, duration: 50 * time.Millisecond, dir: t.TempDir(), profiles: t.TempDir()}
	var out bytes.Buffer
	if err := run(t.Context(), o, &out); err != nil {
		t.Fatalf("%v, after:\n%s", err, &out)
	}
	seen := map[string]bool{}
	for line := range bytes.Lines(out.Bytes()) {
		var m measurement
		if err := json.Unmarshal(line, &m); err != nil {
			t.Fatal(err)
		}
		seen[m.Row+" "+m.Name] = true
		if m.Figures["took"]+m.Figures["put_per_s"] <= 0 || (m.Figures["snapshots"] > 0) != strings.HasSuffix(m.Name, "replacement") {
			t.Errorf("want a time or a rate, and a snapshot only for a new node: %s", line)
		}
	}
	if len(seen) != 3*6 {
		t.Errorf("want six measurements in each of three rows: %v", seen)
	}
	if profile, err := os.ReadFile(filepath.Join(o.profiles, "pebble.reboot.1.follower.prof")); len(profile) == 0 {
		t.Errorf("no profile: %v", err)
	}
	if left, err := os.ReadDir(o.dir); err != nil || len(left) > 0 {
		t.Errorf("data is left: %v, %v", left, err)
	}
}

func TestLostWriteIsFound(t *testing.T) {
	t.Parallel()
	ctx, fail := context.WithCancelCause(t.Context())
	c := &cluster{ctx: ctx, fail: fail, common: nodeConfig{Dir: t.TempDir(), Keys: 10}, acknowledged: 1}
	defer c.killAll()
	c.form()
	if err := context.Cause(ctx); err == nil || !strings.Contains(err.Error(), "1 were acknowledged") {
		t.Errorf("got %v, want that a write is missing", err)
	}
}
