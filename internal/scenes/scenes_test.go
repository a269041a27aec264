package scenes

import (
	"flag"
	"fmt"
	"maps"
	"os"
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
	baseFlag    = flag.String("scenes.base", "", `the commit to compare with, or "released" for 0.6 and 0.9 to 0.17`)
	subjectFlag = flag.String("scenes.subject", "", "the commit to judge instead of the checkout")
	playFlag    = flag.String("scenes.play", "", "the scene that this process plays for TestScenes, in its working directory")
)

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
	return release.BuildTest(t, checkout, overlay, "./internal/scenes")
}

// play runs a scene in a process of its own. It returns no outcomes if that version skips the
// scene.
func play(t *testing.T, program, name string) (outcomes []outcome, log string) {
	log = release.Play(t, program, "-scenes.play="+name, &outcomes)
	return outcomes, log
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
		// Heartbeats keep virtual time going, so synctest would not notice a call that never
		// returns.
		time.AfterFunc(10*time.Minute, func() { panic("the scene has not ended after ten virtual minutes") })
		s := newStage(t)
		defer release.Exit(t, &s.outcomes)
		scenes[*playFlag](s)
	})
}
