package simulation

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine/simulation/internal/planted"
)

var (
	plantedFlag      = flag.String("planted", "", "build the planted bugs, and look for a few, for all of them, or for those named, separated by commas")
	plantedSeedsFlag = flag.Int("plantedseeds", 1500, "seeds to look for each planted bug in")
)

// root is the module's root directory.
const root = "../.."

// TestPlantedApplyAndBuild checks that the old text of every planted bug exists, and any test that it
// names. With -planted it also compiles the simulator's bugs, combining those that don't overlap.
func TestPlantedApplyAndBuild(t *testing.T) {
	rest := planted.Load(t, root, "testdata/planted")
	for i := range rest {
		p := &rest[i]
		if p.What == "" || len(p.Edits) == 0 {
			t.Errorf("planted bug %s says %q and changes %d places", p.Name, p.What, len(p.Edits))
		}
		if !p.Plant(t, map[string]string{}) {
			t.Errorf("planted bug %s: an old text does not occur exactly once", p.Name)
		}
		if hasTest(*p) && !testExists(t, p) {
			t.Errorf("planted bug %s: there is no %s in %s", p.Name, p.Test, p.Package)
		}
	}
	rest = slices.DeleteFunc(rest, hasTest)
	for !t.Failed() && len(rest) > 0 && *plantedFlag != "" {
		texts, later := map[string]string{}, []planted.Bug(nil)
		for i := range rest {
			if !rest[i].Plant(t, texts) {
				later = append(later, rest[i])
			}
		}
		out, err := planted.Go(t, "vet", "-overlay", planted.Overlay(t, root, texts), root+"/codec", root+"/wal/...", root+"/pipeline/...", root+"/engine/consensus/...",
			root+"/engine/internal/...", root+"/engine/simulation")
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		rest = later
	}
}

// plantedDefault are tested with every change: some in the protocol, one in the log, one in the encoding.
var plantedDefault = []string{"late_completion", "message_checksum", "no_directory_sync", "joint_by_last"}

// TestPlantedAreFound builds the simulator with each of its planted bugs and expects some seed to fail. Bugs named
// groups_* need several groups to show, and those named ondisk_* state machines on disk.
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
	all, tried := slices.DeleteFunc(planted.Load(t, root, "testdata/planted"), hasTest), 0
	defer func() { t.Logf("%d of %d planted bugs, each looked for in %d seeds", tried, len(all), seeds) }()
	for _, p := range all {
		if *plantedFlag != "all" && !slices.Contains(names, p.Name) {
			continue
		}
		tried++
		t.Run(p.Name, func(t *testing.T) {
			groups := 0
			if strings.HasPrefix(p.Name, "groups_") {
				groups = -1
			}
			out, _ := planted.Go(t, "test", "-overlay", p.Overlay(t), "-vet=off", "-count=1", "-timeout", "20m", "-run", "^TestSeeds$", "-failfast", ".", "-find",
				"-seeds", fmt.Sprint(seeds), "-groups", fmt.Sprint(groups), fmt.Sprint("-ondisk=", strings.HasPrefix(p.Name, "ondisk_")))
			_, found, ok := bytes.Cut(out, []byte("FAILS "))
			if !ok {
				t.Fatalf("%s\nnot found in %d seeds:\n%.2000s", p.What, seeds, out)
			}
			found, _, _ = bytes.Cut(found, []byte("\n"))
			t.Logf("%s in %s: found by seed %s", p.Name, p.Edits[0].File, found)
		})
	}
}

func hasTest(p planted.Bug) bool { return p.Test != "" }

func testExists(t *testing.T, p *planted.Bug) bool {
	files, err := filepath.Glob(filepath.Join(root, p.Package, "*_test.go"))
	return err == nil && slices.ContainsFunc(files, func(name string) bool {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Contains(text, []byte("\nfunc "+p.Test+"("))
	})
}

// TestPlantedFailTheirTests takes the planted bugs that name a test. That test must pass without
// the bug, and fail with it.
func TestPlantedFailTheirTests(t *testing.T) {
	if *plantedFlag == "" {
		t.Skip("builds take long: -planted all, or some names")
	}
	var bugs []planted.Bug
	tests, total := map[string][]string{}, 0
	for _, p := range planted.Load(t, root, "testdata/planted") {
		if !hasTest(p) {
			continue
		}
		total++
		if *plantedFlag == "all" || slices.Contains(strings.Split(*plantedFlag, ","), p.Name) {
			bugs = append(bugs, p)
			tests[p.Package] = append(tests[p.Package], p.Test)
		}
	}
	t.Logf("%d planted bugs name a test", total)
	for folder, names := range tests {
		if out, err := runTests(t, folder, names); err != nil {
			t.Fatalf("without a planted bug: %v\n%s", err, out)
		}
	}
	for _, p := range bugs {
		t.Run(p.Name, func(t *testing.T) {
			out, _ := runTests(t, p.Package, []string{p.Test}, "-overlay", p.Overlay(t))
			switch {
			case bytes.Contains(out, []byte("--- FAIL: "+p.Test+" ")):
				t.Logf("%s in %s: found by %s of %s", p.Name, p.Edits[0].File, p.Test, p.Package)
			case bytes.Contains(out, []byte("--- SKIP: "+p.Test+" ")), bytes.Contains(out, []byte("no tests to run")):
				t.Skipf("SKIPPED: %s does not run on this machine", p.Test)
			default:
				t.Errorf("%s\nnot found by %s:\n%s", p.What, p.Test, out[max(0, len(out)-2000):])
			}
		})
	}
}

// runTests runs tests in a folder, which may belong to a nested module.
func runTests(t *testing.T, folder string, names []string, flags ...string) ([]byte, error) {
	return planted.Go(t, append([]string{
		"test", "-C", filepath.Join(root, folder), "-vet=off", "-count=1", "-timeout", "3m", "-v", "-failfast",
		"-run", "^(" + strings.Join(names, "|") + ")$",
	}, flags...)...)
}
