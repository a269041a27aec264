package main

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// check is a test that go test ./... does not run.
type check struct {
	name string
	// command is a function of .ci/lib/checks.sh with its arguments.
	command string
	// always is set if every run includes the check.
	always bool
	// watched matches the files whose change starts the check. Without it and without always, only
	// bash .ci/run all runs the check.
	watched watch
	// alone is set if the check starts so many processes that it would starve another one.
	alone bool
	// includedIn names a check that runs all that this one does. A plan with both drops this one.
	includedIn string

	// tests lists the packages whose tests the check runs, from which [tree.inputsOf] derives its
	// inputs. Without it, the check depends on all code, but on no page of documentation.
	tests []string
	// opensNoNode is set if those tests import the engine only for its errors, outcomes and roles.
	opensNoNode bool
	// usesCommit is set if the check also depends on the files of HEAD, for a seed or a build.
	usesCommit bool
}

func (c check) runsFor(changed changes) bool {
	return c.always || (c.watched != nil && changed.include(c.watched))
}

// withoutIncluded drops the checks that another one of them includes.
func withoutIncluded(checks []check) []check {
	return slices.DeleteFunc(slices.Clone(checks), func(c check) bool {
		return slices.ContainsFunc(checks, func(other check) bool { return other.name == c.includedIn })
	})
}

// checks lists all checks, in the order in which they start. Those with long builds come first, so
// that the workers end together.
//
// A wide change starts every check that watches a file. That should take at most 50 minutes on two
// cores with cold caches, so measure a check before you give it a watch.
func (t *tree) checks() []check {
	checks := slices.Concat(suiteChecks(), t.moduleChecks(), fixedChecks(), t.engineChecks(), t.plantedChecks(), t.platformChecks())
	for _, folder := range slices.Sorted(maps.Keys(t.packages)) {
		checks = append(checks, t.packageChecks(folder)...)
	}
	return checks
}

// alwaysRaced lists the packages that every run tests under the race detector: the stages of the
// hot path, and the histories, which use whole nodes from many goroutines.
var alwaysRaced = []string{"pipeline", "wal", "netio", "engine/tests/histories"}

// fixedChecks returns the checks of every run.
func fixedChecks() []check {
	checks := []check{
		{name: "fault injection with lease reads", command: "chaos 1 leases", always: true, usesCommit: true},
		{name: "one loopback address", command: "one_loopback", always: true, tests: []string{"internal/loopback", "netio"}},
	}
	for _, folder := range alwaysRaced {
		checks = append(checks, check{name: "race " + folder, command: raceCommand(folder), always: true, tests: []string{folder}})
	}
	return checks
}

const peersFolder = "cluster_benchmark/peers"

// The parts of the benchmark suite that its checks watch. All of its packages import the engine, so
// they can't go by imports. go test ./... covers the suite's use of the engine.
var (
	rustSources   = []string{peersFolder + "/{Cargo.,rustfmt.toml,programs_,harness/,openraft/,raft-rs/}", ".ci/rust"}
	reportSources = []string{"cluster_benchmark/report/"}
	hostSources   = []string{"cluster_benchmark/{child,cleanup,hosts,measure,node}/"}
	buildSources  = []string{"bench.sh", "cluster_benchmark/{binary_test.go,versus}"}
)

// suiteChecks returns the checks of the benchmark suite. The tests of the Rust programs and of the
// report's page open no Millrace node. In every run, go vet checks that they still compile.
func suiteChecks() []check {
	return []check{
		{name: "Rust", command: "rust", watched: below(rustSources...), tests: []string{peersFolder}, opensNoNode: true},
		{name: "browser", command: "browser", watched: below(reportSources...), tests: []string{"cluster_benchmark/report"}, opensNoNode: true},
		{name: "suite builds", command: "suite_builds", watched: below(buildSources...), tests: []string{"cluster_benchmark"}, usesCommit: true},
		{name: "all libraries on hosts", command: "libraries_on_hosts", alone: true},
	}
}

// moduleChecks returns a check for each nested module.
func (t *tree) moduleChecks() (checks []check) {
	for _, file := range t.modules {
		own := below(path.Dir(file) + "/")
		c := check{name: "module " + strings.TrimSuffix(file, "/go.mod"), command: "module " + file, watched: own}
		c.tests = t.packagesBelow(path.Dir(file))
		if !strings.HasPrefix(file, peersFolder+"/") { // other libraries take long to build
			c.watched = anyOf(own, t.importsOf(c.tests...))
		}
		checks = append(checks, c)
	}
	return checks
}

// The paths that start the comparisons with releases, besides the code that those import.
var (
	sceneSources   = []string{"{codec,engine,netio,pipeline,wal,internal/scenes}/", releasedFile}
	siteSources    = []string{"{engine/tests/sites,internal/release,internal/site}/", releasedFile}
	upgradeSources = []string{"{cluster_benchmark/upgrade,internal/release}/", releasedFile}
)

// flowSources has the code of flow control, and the modeled sites that test it.
var flowSources = []string{
	"{engine/internal/admission,engine/tests/sites,internal/site}/",
	"engine/internal/replica/{admitting,batchdelay,forwarding,forwarding_batch,forwarding_queue,proposals,relay,serving,uncommitted,upstream}.go",
	"engine/consensus/{progress,replication_leader,window}.go",
	"pipeline/{admit,enter,filling,forward,intake,memory,pace,queue}.go",
	"wal/gather.go",
}

// engineChecks returns the checks that run the engine in other ways than its tests do.
func (t *tree) engineChecks() []check {
	const simulator = "engine/internal/simulation"
	engine := t.importsOf("cluster_benchmark/upgrade/member")
	return []check{
		{name: "upgrades", command: "upgrades", tests: []string{"cluster_benchmark/upgrade"},
			watched: anyOf(engine, below(upgradeSources...))},
		{name: "scenes", command: "scenes", tests: []string{"internal/scenes"},
			watched: anyOf(t.importsOf("internal/scenes"), below(sceneSources...))},
		{name: "sites against releases", command: "compared_sites", tests: []string{"engine/tests/sites"},
			watched: anyOf(engine, below(siteSources...))},
		{name: "many sites", command: "many_sites", tests: []string{"engine/tests/sites"}, watched: below(flowSources...)},
		{name: "invariants", command: "invariants", tests: []string{simulator, "engine/internal/replica"},
			watched: anyOf(filesOf("engine/consensus"), filesOf("engine/internal/replica"))},
		{name: "planted bugs", command: "planted", tests: []string{simulator}, watched: filesOf(simulator)},
		{name: "fault injection with groups", command: "chaos 4 default", usesCommit: true,
			watched: anyOf(engine, below("cluster_benchmark/chaos/"))},
		{name: "fault injection with groups and lease reads", command: "chaos 4 leases"},
		{name: "fault injection", command: "chaos 1 default"},
		{name: "many histories", command: "many_histories"},
		{name: "certified SHA-256", command: "certified_hash"},
	}
}

// wineSources has the paths that start the tests under Wine, besides the Go files for Windows.
var wineSources = []string{".ci/in-wine", "{internal/errno,engine/tests/portable}/"}

func isForWindows(file string) bool {
	return strings.HasSuffix(file, "_windows.go") || strings.HasSuffix(file, "_windows_test.go")
}

// platformChecks returns the checks for other systems and processors. Most of them
// install an emulator or build the standard library again, so few files start them.
func (t *tree) platformChecks() []check {
	underWine := append(t.packagesBelow("wal"), "netio", "internal/errno", "engine/tests/portable", "cluster_benchmark/cleanup")
	return []check{
		{name: "GitHub workflows", command: "workflows", watched: below(".github/")},
		{name: "tests under Wine", command: "wine_tests", tests: underWine, watched: anyOf(isForWindows, below(wineSources...))},
		{name: "tests as 386", command: "as_386", tests: []string{"codec", "internal/sealing", "wal", "wal/snapshot"},
			watched: anyOf(filesOf("codec"), filesOf("internal/sealing"))},
		{name: "programs under Wine", command: "wine_programs"},
		{name: "tests as arm64", command: "as_arm64"},
		{name: "Linux 6.12", command: "older_kernel"},
	}
}

// withoutGoroutines lists the packages in which the race detector has nothing to find.
var withoutGoroutines = []string{".", "codec", "internal/lint", "internal/sealing", "engine/consensus", "engine/internal/simulation", searchFolder, "cluster_benchmark/report"}

// inVirtualTime lists the packages whose tests only compute. Under the race detector they need up
// to ten minutes of a core, so a slow machine would exceed the usual timeout.
var inVirtualTime = []string{"engine/storagetest", "engine/tests/histories", "engine/tests/lifetime", "engine/tests/sites"}

func raceCommand(folder string) string {
	if slices.Contains(inVirtualTime, folder) {
		return "race " + folder + " -timeout 1h"
	}
	return "race " + folder
}

// withPowerCuts lists the packages whose root tests cut the power of real file systems, or fail
// their syncs. Any change in diskSources starts them.
var (
	withPowerCuts = []string{"wal", "wal/snapshot", "engine/tests/crash"}
	diskSources   = []string{"wal/", "internal/loopdisk/"}
)

// searchFolder is the package of the search. Its long form tests the packages in searched.
const searchFolder = "engine/internal/simulation/search"

var searched = []string{"engine/consensus", "engine/internal/identity", "engine/internal/peers", "engine/internal/replica", "internal/origin"}

func isSearched(file string) bool {
	return path.Ext(file) == ".go" && !isTest(file) && slices.Contains(searched, path.Dir(file))
}

// plantedFolders has the planted bugs of the simulator and of the search.
var plantedFolders = []string{"engine/internal/simulation/{,search/}testdata/planted/"}

// plantedChecks returns the check that the planted bugs still compile, if there are any. One process
// checks them all, so that it loads each package once.
func (t *tree) plantedChecks() []check {
	var watches []watch
	for folder, p := range t.packages {
		if p.hasPlantedBugs {
			// A bug may use a name of an imported package that the sound code doesn't use.
			watches = append(watches, sourceOf(folder), t.importsOf(folder), below(plantedFolders...))
		}
	}
	if watches == nil {
		return nil
	}
	return []check{{name: "planted bugs compile", command: "planted_compile", watched: anyOf(watches...)}}
}

// packageChecks returns the checks of one package.
func (t *tree) packageChecks(folder string) (checks []check) {
	p := t.packages[folder]
	if len(p.rootTests) > 0 {
		root := check{name: "root " + folder, watched: filesOf(folder),
			command: fmt.Sprintf("root_tests %s ^(%s)$", folder, strings.Join(p.rootTests, "|"))}
		switch {
		case slices.Contains(withPowerCuts, folder):
			root.watched = anyOf(root.watched, below(diskSources...))
		case folder == "cluster_benchmark":
			root.watched = anyOf(root.watched, below(hostSources...))
			root.alone = true
		case strings.HasPrefix(folder, "engine/tests/"):
			// These test the packages that start and close nodes, whose own tests hardly do.
			root.watched = anyOf(root.watched, filesOf("engine"), below("engine/internal/{host,node,storage}/"))
		}
		checks = append(checks, root)
	}
	if tests := p.uses.sampledTests(); tests != "" {
		full := check{name: "full " + folder, command: "full " + folder + " " + tests, always: true}
		if folder == searchFolder {
			// Its long form only adds scenarios. Other long forms, and the dense sample of the
			// sites, choose other cases than the full form.
			full.includedIn = "long " + folder
		}
		checks = append(checks, full)
	}
	if p.hasLongForm {
		long := check{name: "long " + folder, command: "long " + folder}
		if folder == searchFolder {
			long.watched = anyOf(isSearched, filesOf(folder))
		}
		checks = append(checks, long)
	}
	if p.hasTests && !slices.Contains(withoutGoroutines, folder) && !slices.Contains(alwaysRaced, folder) {
		command := raceCommand(folder)
		if folder == "cluster_benchmark/chaos" {
			// Each test keeps four processes busy. Several would starve each other until too many
			// writes have an unknown outcome, which fails a run.
			command += " -parallel 1"
		}
		// These checks have no watch. For the suite's adapters, the race detector needs a second
		// build of each library, which takes minutes.
		checks = append(checks, check{name: "race " + folder, command: command})
	}
	if len(p.fuzzers) > 0 {
		checks = append(checks, check{name: "fuzz " + folder, command: "fuzz " + folder + " " + strings.Join(p.fuzzers, " ")})
	}
	for i := range checks {
		checks[i].tests = []string{folder}
	}
	return checks
}
