package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/testenv"
)

func TestMillionNamesItsRowsAndWritesThePage(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	dir := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		return try("run", "million", "--duration", "200ms", "--warmup", "0s", "--out", dir)
	})
	named := regexp.MustCompile(`(?m)^Report: (.*)$`).FindStringSubmatch(stdout)
	if code != exitOK || named == nil {
		t.Fatalf("exit code %d, want 0 and the name of a page: %s\n%s", code, stderr, stdout)
	}
	page, err := os.ReadFile(named[1])
	if err == nil {
		err = os.Remove(named[1]) // which leaves only the results
	}
	results := saved(t, dir)
	if err != nil || len(results) != 8 {
		t.Fatalf("%d results, want 8; the page: %v", len(results), err)
	}
	for _, want := range []string{"only counts and hashes writes", "GOGC is 400"} {
		if !strings.Contains(stdout, want) || !strings.Contains(string(page), want) {
			t.Errorf("%q is missing from the page or from\n%s", want, stdout)
		}
	}
	for _, want := range []string{"a map of 100,000 keys", "GOGC 100", "What limits the rate"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("%q is missing from the page", want)
		}
	}
	if strings.Count(stdout, "\n─") != 1 || strings.Count(stdout, "\n") > 28 {
		t.Errorf("want one table on one screen:\n%s", stdout)
	}
	for _, r := range results {
		if r.Row == "" || !r.Safety.OK || !strings.Contains(stdout, "\n"+r.Row+"  ") || !strings.Contains(string(page), r.Row) {
			t.Errorf("the row %q is unsafe, or missing from the page or from\n%s", r.Row, stdout)
		}
	}
}

func profileWithRows(t *testing.T, rows string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "mine.yaml")
	if err := os.WriteFile(file, []byte("store: memory\nnet: inproc\nrows: "+rows), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestDetailsOfRowsArePrintedOnRequest(t *testing.T) {
	t.Parallel()
	profile := profileWithRows(t, "{few: {clients: 2, keys: 100, gogc: 100}, many: {clients: 4}}")
	for flag, want := range map[string]bool{"--details=false": false, "--details": true} {
		code, stdout, stderr := measured(func() (int, string, string) {
			return try("run", profile, "--duration", "100ms", "--warmup", "0s", "--out", t.TempDir(), flag)
		})
		loads := strings.Contains(stdout, "a map of 100 keys") && strings.Contains(stdout, "GOGC 100")
		if code != exitOK || loads != want || !strings.Contains(stdout, "\nSafety: ") || !strings.Contains(stdout, "\nReport: ") {
			t.Errorf("%s: exit code %d: %s\n%s", flag, code, stderr, stdout)
		}
	}
}

func TestRowsReachCSVAndCompare(t *testing.T) {
	t.Parallel()
	// The flag takes the name of the first row, so the header can't be derived from the first
	// result.
	profile := profileWithRows(t, "{first: {warmup: 1s}, few: {clients: 2, payload: 64}, =many: {clients: 4}}")
	file := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		file = filepath.Join(t.TempDir(), "a.jsonl")
		return try("run", profile, "--duration", "200ms", "--warmup", "0s", "--out", t.TempDir(), "--json", file, "--csv", "-")
	})
	if code != exitOK || !strings.Contains(stdout, ",row\n") || !strings.HasSuffix(stdout, ",'=many\n") {
		t.Fatalf("exit code %d, want 0 and the names in the last column: %s\n%s", code, stderr, stdout)
	}
	// A line with the date follows each name if the rows have run in different minutes.
	code, stdout, stderr = try("compare", file, "--row", "=many", "--row", "few")
	if code != exitOK || !strings.Contains(stdout, "\n\nA  =many\n") || !strings.Contains(stdout, "\nB  few\n") {
		t.Errorf("exit code %d, want 0 and both rows: %s\n%s", code, stderr, stdout)
	}
	if code, _, stderr = try("compare", file, "--row", "none"); code == exitOK || !strings.Contains(stderr, `"few", "=many"`) {
		t.Errorf("exit code %d, want a list of the rows: %s", code, stderr)
	}
}

func TestCommandsSeeTheSettingsOfRows(t *testing.T) {
	t.Parallel()
	profile := profileWithRows(t, "{only: {store: wal, deadline: 10ms}}")
	if code, _, stderr := try("max-rate", profile, "--programs"); code == exitOK || !strings.Contains(stderr, "hides the slow writes") {
		t.Errorf("exit code %d, want the row's deadline refused: %s", code, stderr)
	}
	plan, err := loadProfile(profileWithRows(t, "{only: {store: wal}}"))
	if err != nil {
		t.Fatal(err)
	}
	plan.Targets = nil
	if r, err := newPeersRunner(plan, &output{}); err != nil || !slices.Contains(r.plan.Targets, setting.CeilingDisk) {
		t.Errorf("the durable row lacks the disk's ceiling: %v", err)
	}
}

func TestLogFlagsApplyToDurableRows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		flag, value    string
		tidwall, named int
	}{
		{"wal-backend", "tidwall", 6, 8}, {"wal-backend", "direct,tidwall", 6, 12}, {"store", "memory", 0, 2},
		{"wal-writes", "buffered", 1, 8}, {"wal-writes", "direct", 0, 7}, {"wal-writes", "buffered,direct", 0, 12},
	} {
		plan, _ := loadProfile("million")
		if err := impose(&plan, func(string) bool { return false }, map[string]string{c.flag: c.value}, ""); err != nil {
			t.Fatal(err)
		}
		scenarios, err := plan.Scenarios()
		tidwall, named := 0, 0
		for _, s := range scenarios {
			if s.WALBackend == "tidwall" {
				tidwall++
			}
			if plan.PartOf(s).Row() != "" {
				named++
			}
		}
		if err != nil || tidwall != c.tidwall || named != c.named {
			t.Errorf("%+v: %d with tidwall, %d named, %v", c, tidwall, named, err)
		}
	}
}

func TestTargetsWithoutAMapRefuseKeys(t *testing.T) {
	t.Parallel()
	for _, library := range setting.Names(setting.Choices("peer")) {
		if err := lacks(library, setting.Scenario{Net: setting.NetTCP, Keys: 8}); err == nil || !strings.Contains(err.Error(), "keys 8") {
			t.Errorf("%s: %v", library, err)
		}
	}
	code, _, stderr := try("run", "quick", "--target", "ceiling-handoff", "--keys", "8", "--out", t.TempDir())
	if code == exitOK || !strings.Contains(stderr, "keys 8") {
		t.Errorf("a ceiling: exit code %d: %s", code, stderr)
	}
}
