package simulation

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine/internal/simulation/internal/planted"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	plantedFlag      = flag.String("planted", "", "build the planted bugs, and look for a few, for all of them, or for those named, separated by commas")
	plantedSeedsFlag = flag.Int("plantedseeds", 1500, "seeds to look for each planted bug in")
	plantedSavedFlag = flag.String("plantedsaved", "", "first try the seeds in this `file`, the output of an earlier run with -v")
)

// root is the module's root directory.
const root = "../../.."

// TestPlantedApply checks that the old text of every planted bug exists, and any test that it
// names.
func TestPlantedApply(t *testing.T) {
	for _, p := range planted.Load(t, root, "testdata/planted") {
		if _, err := p.Apply(); err != nil {
			t.Error(err)
		}
		if len(p.Edits) == 0 || p.What == "" {
			t.Errorf("planted bug %s says %q and changes %d places", p.Name, p.What, len(p.Edits))
		}
		if hasTest(p) && !testExists(t, &p) {
			t.Errorf("planted bug %s: there is no %s in %s", p.Name, p.Test, p.Package)
		}
	}
}

// plantedDefault are tested with every change: some in the protocol, one in the log, one in the
// encoding.
var plantedDefault = []string{"late_completion", "message_checksum", "no_directory_sync", "joint_by_last"}

// TestPlantedAreFound builds the simulator with each of its planted bugs and expects some seed to
// fail. Bugs named groups_* need several groups to show, those named ondisk_* state machines on
// disk, and those named lasting_* the second ending.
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
	all := slices.DeleteFunc(planted.Load(t, root, "testdata/planted"), hasTest)
	bugs := slices.DeleteFunc(slices.Clone(all), func(p planted.Bug) bool {
		return *plantedFlag != "all" && !slices.Contains(names, p.Name)
	})
	if len(bugs) == 0 {
		t.Skipf("-planted %s names no bug of the simulator", *plantedFlag)
	}
	t.Logf("%d of %d planted bugs, each looked for in %d seeds", len(bugs), len(all), seeds)
	built := bugs
	if *plantedFlag == "few" {
		built = all // the others must at least compile
	}
	saved := savedSeeds(t)
	tests := planted.Build(t, ".", built, "-test.run", "^TestSeeds$", "-find", "-seeds", "60")
	for _, p := range bugs {
		t.Run(p.Name, func(t *testing.T) {
			var out []byte
			var err error
			if seed := saved[p.Name]; seed > 0 && seed <= seeds {
				out, err = tests.Run(p.Name, flagsToSearch(p, seed, 1)...)
			}
			if !bytes.Contains(out, []byte("FAILS ")) {
				out, err = tests.Run(p.Name, flagsToSearch(p, 1, seeds)...)
			}
			_, found, ok := bytes.Cut(out, []byte("FAILS "))
			if !ok {
				t.Fatalf("%s\nnot found in %d seeds (error: %v):\n%.2000s", p.What, seeds, err, out)
			}
			found, _, _ = bytes.Cut(found, []byte("\n"))
			t.Logf("%s in %s: found by seed %s", p.Name, p.Edits[0].File, found)
		})
	}
}

// flagsToSearch returns the flags that run consecutive seeds until one fails.
func flagsToSearch(p planted.Bug, first, count int) []string {
	groups := 0
	if strings.HasPrefix(p.Name, "groups_") {
		groups = -1
	}
	return []string{"-test.timeout", "20m", "-test.run", "^TestSeeds$", "-test.failfast", "-find", "-first", fmt.Sprint(first),
		"-seeds", fmt.Sprint(count), "-groups", fmt.Sprint(groups), fmt.Sprint("-ondisk=", strings.HasPrefix(p.Name, "ondisk_")),
		fmt.Sprint("-lasting=", strings.HasPrefix(p.Name, "lasting_"))}
}

// savedSeeds returns the seed that found each bug in the run of -plantedsaved. If it still does,
// the seeds before it need not run.
func savedSeeds(t *testing.T) map[string]int {
	if *plantedSavedFlag == "" {
		return nil
	}
	text, err := os.ReadFile(*plantedSavedFlag)
	if err != nil {
		t.Fatal(err)
	}
	seeds := map[string]int{}
	for _, m := range regexp.MustCompile(`(\w+) in \S+: found by seed (\d+)`).FindAllStringSubmatch(string(text), -1) {
		if seeds[m[1]], err = strconv.Atoi(m[2]); err != nil {
			t.Fatal(err)
		}
	}
	if len(seeds) == 0 {
		t.Fatalf("-plantedsaved %s names no seed, want the output of this test with -v", *plantedSavedFlag)
	}
	return seeds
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
	byPackage, total := map[string][]planted.Bug{}, 0
	for _, p := range planted.Load(t, root, "testdata/planted") {
		if !hasTest(p) {
			continue
		}
		total++
		if *plantedFlag == "all" || slices.Contains(strings.Split(*plantedFlag, ","), p.Name) {
			byPackage[p.Package] = append(byPackage[p.Package], p)
		}
	}
	t.Logf("%d planted bugs name a test", total)
	for _, folder := range slices.Sorted(maps.Keys(byPackage)) {
		checkTestsFail(t, folder, byPackage[folder])
	}
}

// checkTestsFail takes the bugs whose tests are in one folder, which may belong to a nested module.
func checkTestsFail(t *testing.T, folder string, bugs []planted.Bug) {
	testenv.UseFull(t) // a sample of a test's seeds may miss the bug
	tests := planted.Build(t, filepath.Join(root, folder), bugs, flagsToFind(bugs...)...)
	for _, p := range bugs {
		t.Run(p.Name, func(t *testing.T) {
			out, _ := tests.Run(p.Name, flagsToFind(p)...)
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

// flagsToFind returns the flags that run the tests named by these bugs.
func flagsToFind(bugs ...planted.Bug) []string {
	var names []string
	for _, p := range bugs {
		names = append(names, p.Test)
	}
	return []string{"-test.timeout", "3m", "-test.v", "-test.failfast", "-test.run", "^(" + strings.Join(names, "|") + ")$"}
}
