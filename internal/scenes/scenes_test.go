package scenes

import (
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
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/release"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	baseFlag    = flag.String("scenes.base", "", `the commit to compare with, or "released" for 0.6 and 0.9 to 0.12`)
	subjectFlag = flag.String("scenes.subject", "", "the commit to judge instead of the checkout")
	playFlag    = flag.String("scenes.play", "", "the scene that this process plays for TestScenes, in its working directory")
)

// outcomesFile is where a scene's process leaves its outcomes, in its working directory.
const outcomesFile = "outcomes.json"

func TestMain(m *testing.M) {
	testenv.Prepare()
	m.Run()
}

// TestScenes plays each scene with several versions of the engine, and judges the outcomes.
func TestScenes(t *testing.T) {
	if *baseFlag == "" {
		t.Skip("needs -scenes.base, and the history of the repository")
	}
	checkout, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	commits := []version{version(*baseFlag)}
	if *baseFlag == "released" {
		commits = bases
	}
	subject, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if *subjectFlag != "" {
		subject = build(t, checkout, *subjectFlag)
	}
	programs := map[version]string{}
	for _, commit := range commits {
		programs[commit] = build(t, checkout, string(commit))
	}

	for _, name := range slices.Sorted(maps.Keys(scenes)) {
		t.Run(name, func(t *testing.T) {
			before := map[version][]outcome{}
			for commit, program := range programs {
				before[commit], _ = play(t, program, name)
			}
			now, log := play(t, subject, name)
			if len(now) == 0 && *subjectFlag == "" {
				t.Error("the scene has no outcomes")
			}
			judge(t, before, now)
			if t.Failed() {
				t.Log(log)
			}
		})
	}
}

func TestNewestReleaseIsABase(t *testing.T) {
	all := release.List(t, "../..")
	if newest := all[len(all)-1]; !strings.HasPrefix(newest, string(bases[len(bases)-1])) {
		t.Errorf("bases ends with %s, want the newest release, %s", bases[len(bases)-1], newest)
	}
}

// build returns this test program with the engine of a commit.
func build(t *testing.T, checkout, commit string) string {
	overlay := release.Overlay(t, checkout, commit, "internal/scenes", "internal/release", "internal/site", "internal/testenv")
	program := filepath.Join(t.TempDir(), "scenes.exe") // Windows needs the suffix
	release.Command(t, checkout, nil, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-overlay", overlay, "-o", program, "./internal/scenes")
	return program
}

// play runs a scene in a process of its own. It returns no outcomes if that version skips the scene.
func play(t *testing.T, program, name string) (outcomes []outcome, log string) {
	c := exec.CommandContext(t.Context(), program, "-test.run=^TestPlay$", "-test.v", "-test.timeout=10m", "-scenes.play="+name)
	// With one processor, runs differ less from each other and from machine to machine.
	c.Dir, c.Env = t.TempDir(), append(os.Environ(), "GOMAXPROCS=1")
	// The process exits without a cleanup, so its temporary files go where this test deletes them.
	c.Env = append(c.Env, "TMPDIR="+c.Dir, "TMP="+c.Dir, "GOTMPDIR="+c.Dir)
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	text, err := os.ReadFile(filepath.Join(c.Dir, outcomesFile))
	if err == nil {
		err = json.Unmarshal(text, &outcomes)
	}
	if err != nil {
		t.Fatal(err)
	}
	return outcomes, string(out)
}

// judge logs each outcome beside those of the bases, and fails the test for each problem.
func judge(t *testing.T, before map[version][]outcome, now []outcome) {
	for _, o := range now {
		values := map[version]int64{}
		for base, outcomes := range before {
			if i := slices.IndexFunc(outcomes, func(b outcome) bool { return b.Name == o.Name }); i >= 0 {
				values[base] = outcomes[i].Value
			}
		}
		if *subjectFlag != "" {
			o.From = nil // declarations describe the checkout
		}
		line := fmt.Sprintf("%s: now %s, before %v", o.Name, o.format(o.Value), values)
		if problems := o.problems(values); len(problems) > 0 {
			t.Errorf("%s: %s", line, strings.Join(problems, "; "))
		} else {
			t.Log(line)
		}
	}
}

// TestPlay is the process of one scene.
func TestPlay(t *testing.T) {
	if *playFlag == "" {
		t.Skip("only TestScenes runs it")
	}
	synctest.Test(t, func(t *testing.T) {
		// Heartbeats keep virtual time going, so synctest would not notice a call that never returns.
		time.AfterFunc(10*time.Minute, func() { panic("the scene has not ended after ten virtual minutes") })
		s := newStage(t)
		// The process exits instead of closing its nodes: a version that fails a scene may never
		// finish its backlog, or leave a caller blocked, and its outcomes are still needed.
		defer func() {
			if t.Failed() {
				os.Exit(1)
			}
			text, err := json.Marshal(s.outcomes)
			s.must(err)
			s.must(os.WriteFile(outcomesFile, text, 0o600))
			os.Exit(0)
		}()
		scenes[*playFlag](s)
	})
}
