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
	baseFlag    = flag.String("scenes.base", "", `the commit to compare with, or "released" for the last release`)
	subjectFlag = flag.String("scenes.subject", "", "the commit to judge instead of the checkout")
	playFlag    = flag.String("scenes.play", "", "the scene that this process plays for TestScenes, in its working directory")
)

func TestMain(m *testing.M) {
	testenv.Prepare()
	m.Run()
}

// TestScenes plays each scene with two versions of the engine, and judges the outcomes.
func TestScenes(t *testing.T) {
	if *baseFlag == "" {
		t.Skip("needs -scenes.base, and the history of the repository")
	}
	checkout, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	subject, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if *subjectFlag != "" {
		subject = build(t, checkout, *subjectFlag)
	}
	base := build(t, checkout, release.Commit(t, checkout, *baseFlag))

	for _, name := range slices.Sorted(maps.Keys(scenes)) {
		t.Run(name, func(t *testing.T) {
			before, _ := play(t, base, name)
			now, log := play(t, subject, name)
			if len(now) == 0 || len(now) != len(before) {
				t.Fatalf("the scene has %d outcomes, and %d with the base", len(now), len(before))
			}
			judge(t, before, now)
			if t.Failed() {
				t.Log(log)
			}
		})
	}
}

// build returns this test program with the engine of a commit.
func build(t *testing.T, checkout, commit string) string {
	overlay := release.Overlay(t, checkout, commit, "internal/scenes", "internal/release", "internal/site", "internal/testenv")
	return release.BuildTest(t, checkout, overlay, "./internal/scenes")
}

// play runs a scene in a process of its own.
func play(t *testing.T, program, name string) (outcomes []outcome, log string) {
	log = release.Play(t, program, "-scenes.play="+name, &outcomes)
	return outcomes, log
}

// judge logs each outcome beside that of the base, and fails the test for each problem.
func judge(t *testing.T, before, now []outcome) {
	for i, o := range now {
		line := fmt.Sprintf("%s: now %s, before %s", o.Name, o.format(o.Value), o.format(before[i].Value))
		if problems := o.problems(before[i].Value); len(problems) > 0 {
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
