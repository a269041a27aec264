package engine

import (
	"go/ast"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// numericDefaults returns the positive defaults of Config by field, such as "Keep.Bytes". A struct
// such as "Keep" has the defaults of all its fields.
func numericDefaults(t *testing.T) map[string][]int64 {
	t.Helper()
	cfg, err := Config{NodeID: 1, ClusterID: "c", Dir: "data", Listen: "127.0.0.1:0", LeaseReads: true, Stages: func(StageTime) {}}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]int64{}
	for field, value := range reflect.ValueOf(cfg).Fields() {
		if value.CanInt() && value.Int() > 0 {
			all[field.Name] = []int64{value.Int()}
		}
		if value.Kind() != reflect.Struct {
			continue
		}
		for inner, value := range value.Fields() {
			if value.CanInt() && value.Int() > 0 {
				all[field.Name+"."+inner.Name] = []int64{value.Int()}
				all[field.Name] = append(all[field.Name], value.Int())
			}
		}
	}
	return all
}

const quantityPattern = `\b(\d+(?:,\d{3})*)(?: (us|ms|s|minutes|KiB|MiB|GiB))?\b`

var (
	quantity = regexp.MustCompile(quantityPattern)
	// notADefault matches ranges and rates, which no field has as a fixed default.
	notADefault = regexp.MustCompile(`\d+ to \d+( \w+)?|\d+ \w+/s`)
	fieldName   = regexp.MustCompile("`(?:Config\\.)?([\\w.]+)`")
	// statedDefault matches "`Field`, by default 2 s", "`Field` (2 s)" and the like.
	statedDefault = regexp.MustCompile(fieldName.String() + `(?:,? \(?(?:by default|default:?|(?:which )?defaults to) | \()` + quantityPattern)
)

// quantities returns the numbers in a text, as nanoseconds or bytes if they have a unit.
func quantities(text string) (all []int64) {
	units := map[string]int64{
		"": 1, "us": int64(time.Microsecond), "ms": int64(time.Millisecond), "s": int64(time.Second), "minutes": int64(time.Minute),
		"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
	}
	for _, m := range quantity.FindAllStringSubmatch(notADefault.ReplaceAllString(text, ""), -1) {
		n, _ := strconv.ParseInt(strings.ReplaceAll(m[1], ",", ""), 10, 64)
		all = append(all, n*units[m[2]])
	}
	return all
}

// TestDefaultsInComments: the comment of each numeric field of Config states its real default.
func TestDefaultsInComments(t *testing.T) {
	t.Parallel()
	defaults, checked := numericDefaults(t), 0
	_, files, _ := parseDir(t, ".")
	for _, file := range files {
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok || spec.Name.Name != "Config" {
				continue
			}
			for _, field := range spec.Type.(*ast.StructType).Fields.List {
				_, text, _ := strings.Cut(strings.Join(strings.Fields(field.Doc.Text()), " "), "Default")
				stated := quantities(text)
				for i, name := range field.Names {
					want := defaults[name.Name]
					// These are structs, or are stated relative to another field.
					if want == nil || slices.Contains([]string{"Snapshot", "Keep", "ElectionTimeoutMax"}, name.Name) {
						continue
					}
					checked++
					if i >= len(stated) || stated[i] != want[0] {
						t.Errorf("the default of %s is %d, but its comment says: Default%s", name.Name, want[0], text)
					}
				}
			}
		}
	}
	if checked < 20 {
		t.Errorf("checked only %d fields", checked)
	}
}

// TestDefaultsInPages: a default that directly follows its field in the manual is the real one, and
// so is each number under "Settings" in docs/deployment.md whose row names a field with a default.
func TestDefaultsInPages(t *testing.T) {
	t.Parallel()
	defaults, checked := numericDefaults(t), 0
	check := func(path, text string) {
		var want []int64
		for _, m := range fieldName.FindAllStringSubmatch(text, -1) {
			want = append(want, defaults[m[1]]...)
		}
		if want == nil {
			return
		}
		for _, stated := range quantities(text) {
			checked++
			if !slices.Contains(want, stated) {
				t.Errorf("%s: %q states %d, but the defaults are %d", path, text, stated, want)
			}
		}
	}
	paths, _ := filepath.Glob("../docs/*.md")
	for _, path := range append(paths, "../README.md") {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range statedDefault.FindAllString(strings.Join(strings.Fields(string(page)), " "), -1) {
			check(path, text)
		}
		if filepath.Base(path) != "deployment.md" {
			continue
		}
		_, settings, found := strings.Cut(string(page), "\n## Settings\n")
		if !found {
			t.Errorf("%s has no section Settings", path)
		}
		settings, _, _ = strings.Cut(settings, "\n## ")
		for line := range strings.Lines(settings) {
			if strings.HasPrefix(line, "|") {
				check(path, line)
			}
		}
	}
	if checked < 5 {
		t.Errorf("checked only %d defaults; the patterns no longer match them", checked)
	}
}
