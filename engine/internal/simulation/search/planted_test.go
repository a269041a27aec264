package search

import (
	"flag"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine/internal/simulation/internal/planted"
	"github.com/millrace/millrace/internal/testenv"
)

var plantedFlag = flag.String("planted", "", "planted bugs to build and search for, separated by commas, or all")

// root is the module's root directory.
const root = "../../../.."

// judgedBugs returns the planted bugs by which the search is judged: those of the simulator in
// consensus and peers, and its own, which are mistakes that the rules for restored disks once had.
func judgedBugs(t *testing.T) []planted.Bug {
	isJudged := func(e planted.Edit) bool {
		return path.Dir(e.File) == "engine/consensus" || path.Dir(e.File) == "engine/internal/peers"
	}
	shared := slices.DeleteFunc(planted.Load(t, root, "../testdata/planted"), func(b planted.Bug) bool {
		return !slices.ContainsFunc(b.Edits, isJudged)
	})
	return append(shared, planted.Load(t, root, "testdata/planted")...)
}

// bugList is a scenario or a reason, with the names of planted bugs, separated by spaces.
type bugList struct{ title, names string }

// listsWith returns the titles of the lists that have a bug.
func listsWith(lists []bugList, name string) (titles []string) {
	for _, list := range lists {
		if slices.Contains(strings.Fields(list.names), name) {
			titles = append(titles, list.title)
		}
	}
	return titles
}

func TestPlantedAreListed(t *testing.T) {
	bugs, lists := judgedBugs(t), slices.Concat(foundIn, outOfReach)
	for _, b := range bugs {
		if len(b.ChangedFiles(t)) == 0 {
			t.Errorf("planted bug %s changes nothing", b.Name)
		}
		if titles := listsWith(lists, b.Name); len(titles) != 1 {
			t.Errorf("planted bug %s is listed under %q, want once in foundIn or outOfReach", b.Name, titles)
		}
	}
	for _, list := range lists {
		for name := range strings.FieldsSeq(list.names) {
			if !slices.ContainsFunc(bugs, func(b planted.Bug) bool { return b.Name == name }) {
				t.Errorf("%s is listed under %q, but is no planted bug of consensus or peers", name, list.title)
			}
		}
	}
	for _, list := range foundIn {
		named(t, list.title)
	}
}

var faultLine = regexp.MustCompile(`FAULT (in \S+ after \d+ steps: .*)`)

// TestPlantedAreFound builds the search with each planted bug, and expects a fault in the bug's
// scenario, or in those of -scenario. .ci/evidence reads its output.
//
// The long form tries all bugs, since a change of the protocol can lead the first steps of a
// scenario away from the state that it is meant to test.
func TestPlantedAreFound(t *testing.T) {
	bugs, wanted := judgedBugs(t), strings.Split(*plantedFlag, ",")
	if *plantedFlag == "" {
		testenv.OnlyLong(t, "builds take long")
	} else if *plantedFlag != "all" {
		bugs = slices.DeleteFunc(bugs, func(b planted.Bug) bool { return !slices.Contains(wanted, b.Name) })
		if len(bugs) != len(wanted) {
			t.Fatalf("only %d of %q are planted bugs of consensus or peers", len(bugs), wanted)
		}
	}
	tests := planted.Build(t, ".", bugs, "-test.run", "^TestSearch$", "-scenario", "elect,restore-deposed")
	for _, b := range bugs {
		t.Run(b.Name, func(t *testing.T) {
			t.Parallel()
			scenarios := *scenarioFlag
			if scenarios == "" {
				scenarios = strings.Join(listsWith(foundIn, b.Name), ",")
			}
			if reasons := listsWith(outOfReach, b.Name); scenarios == "" && len(reasons) > 0 {
				t.Skipf("planted %s is out of reach: %s", b.Name, reasons[0])
			}
			out, _ := tests.Run(b.Name, "-test.timeout", "20m", "-test.run", "^TestSearch$", "-scenario", scenarios)
			found := faultLine.FindAllSubmatch(out, -1)
			if found == nil {
				t.Fatalf("%s\nnot found in %q:\n%.2000s", b.What, scenarios, out)
			}
			for _, fault := range found {
				t.Logf("planted %s is found %s", b.Name, fault[1])
			}
		})
	}
}
