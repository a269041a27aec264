package simulation

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var (
	plantedFlag      = flag.String("planted", "", "build the planted bugs, and look for a few, for all of them, or for those named, separated by commas")
	plantedSeedsFlag = flag.Int("plantedseeds", 1500, "seeds to look for each planted bug in")
)

// root is the module's root directory.
const root = "../.."

type edit struct{ file, old, new string }

// planted is a planted bug. testdata/planted/NAME.txt describes it in a line that starts with "# ". Each change follows
// as "--- file PATH", the old text, "--- becomes", and the new text. Bugs named groups_* need several groups to show, and
// those named ondisk_* state machines on disk.
type planted struct {
	name, what string
	edits      []edit
}

func loadPlanted(t *testing.T) []planted {
	t.Helper()
	names, err := filepath.Glob("testdata/planted/*.txt")
	if err != nil || len(names) == 0 {
		t.Fatalf("%d planted bugs, %v", len(names), err)
	}
	var out []planted
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		parts := strings.Split(string(text), "--- file ")
		p := planted{name: strings.TrimSuffix(filepath.Base(name), ".txt"), what: strings.TrimSpace(strings.TrimPrefix(parts[0], "# "))}
		for _, part := range parts[1:] {
			file, change, _ := strings.Cut(part, "\n")
			old, becomes, ok := strings.Cut(change, "\n--- becomes\n")
			if !ok {
				t.Fatalf("%s: no line %q", name, "--- becomes")
			}
			p.edits = append(p.edits, edit{file, old, strings.TrimSuffix(becomes, "\n")})
		}
		out = append(out, p)
	}
	return out
}

// plant applies a bug to the texts of files, which it reads if necessary. If an old text does not occur exactly once,
// it returns false and changes nothing.
func (p *planted) plant(t *testing.T, texts map[string]string) bool {
	t.Helper()
	changed := maps.Clone(texts)
	for _, e := range p.edits {
		if changed[e.file] == "" {
			b, err := os.ReadFile(filepath.Join(root, e.file))
			if err != nil {
				t.Fatal(err)
			}
			changed[e.file] = string(b)
		}
		if strings.Count(changed[e.file], e.old) != 1 {
			return false
		}
		changed[e.file] = strings.Replace(changed[e.file], e.old, e.new, 1)
	}
	maps.Copy(texts, changed)
	return true
}

// overlay writes changed files and returns the JSON file for go's -overlay flag.
func overlay(t *testing.T, texts map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	list := struct{ Replace map[string]string }{map[string]string{}}
	for file, text := range texts {
		from, err := filepath.Abs(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		list.Replace[from] = to
	}
	b, err := json.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func goCommand(t *testing.T, args ...string) ([]byte, error) {
	t.Helper()
	if _, err := exec.LookPath("go"); err != nil {
		t.Skipf("no go command to build with: %v", err)
	}
	return exec.Command("go", args...).CombinedOutput()
}

// TestPlantedApplyAndBuild checks that the old text of every planted bug exists. With -planted it also compiles all of
// them, combining those that don't overlap.
func TestPlantedApplyAndBuild(t *testing.T) {
	rest := loadPlanted(t)
	for i := range rest {
		p := &rest[i]
		if p.what == "" || len(p.edits) == 0 {
			t.Errorf("planted bug %s says %q and changes %d places", p.name, p.what, len(p.edits))
		}
		if !p.plant(t, map[string]string{}) {
			t.Errorf("planted bug %s: an old text does not occur exactly once", p.name)
		}
	}
	for !t.Failed() && len(rest) > 0 && *plantedFlag != "" {
		texts, later := map[string]string{}, []planted(nil)
		for i := range rest {
			if !rest[i].plant(t, texts) {
				later = append(later, rest[i])
			}
		}
		out, err := goCommand(t, "vet", "-overlay", overlay(t, texts), root+"/codec", root+"/wal/...", root+"/pipeline/...", root+"/engine/consensus/...",
			root+"/engine/internal/...", root+"/engine/simulation")
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		rest = later
	}
}

// plantedDefault are tested with every change: some in the protocol, one in the log, one in the encoding.
var plantedDefault = []string{"late_completion", "message_checksum", "no_directory_sync", "joint_by_last"}

// TestPlantedAreFound builds the simulator with each planted bug and expects some seed to fail.
func TestPlantedAreFound(t *testing.T) {
	switch {
	case *findFlag:
		t.Skip("this is such a build")
	case *plantedFlag == "":
		t.Skip("builds take long: -planted few, or all")
	}
	seeds, names := *plantedSeedsFlag, strings.Split(*plantedFlag, ",")
	if *plantedFlag == "few" {
		seeds, names = 60, plantedDefault
	}
	all, tried := loadPlanted(t), 0
	defer func() { t.Logf("%d of %d planted bugs, each looked for in %d seeds", tried, len(all), seeds) }()
	for _, p := range all {
		if *plantedFlag != "all" && !slices.Contains(names, p.name) {
			continue
		}
		tried++
		t.Run(p.name, func(t *testing.T) {
			texts := map[string]string{}
			if !p.plant(t, texts) {
				t.Fatal("an old text does not occur exactly once")
			}
			groups := 0
			if strings.HasPrefix(p.name, "groups_") {
				groups = -1
			}
			out, _ := goCommand(t, "test", "-overlay", overlay(t, texts), "-vet=off", "-count=1", "-timeout", "20m", "-run", "^TestSeeds$", "-failfast", ".", "-find",
				"-seeds", fmt.Sprint(seeds), "-groups", fmt.Sprint(groups), fmt.Sprint("-ondisk=", strings.HasPrefix(p.name, "ondisk_")))
			_, found, ok := bytes.Cut(out, []byte("FAILS "))
			if !ok {
				t.Fatalf("%s\nnot found in %d seeds:\n%.2000s", p.what, seeds, out)
			}
			found, _, _ = bytes.Cut(found, []byte("\n"))
			t.Logf("%s in %s: found by seed %s", p.name, p.edits[0].file, found)
		})
	}
}
