package lint

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// treeOf returns a tree with the given files.
func treeOf(t *testing.T, files map[string]string) *tree {
	t.Helper()
	fsys := fstest.MapFS{}
	for name, text := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	h, err := loadTree(fsys)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// selfTest is a small tree, with a part of each problem that the rule must report, in order.
type selfTest struct {
	name  string
	files map[string]string
	want  []string
}

func one(name, path, text string, want ...string) selfTest {
	return selfTest{name, map[string]string{path: text}, want}
}

func runSelfTests(t *testing.T, check func(*tree) []string, cases ...selfTest) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			got := check(treeOf(t, c.files))
			if len(got) != len(c.want) {
				t.Fatalf("%d problems, want %d: %q", len(got), len(c.want), got)
			}
			for i := range got {
				if !strings.Contains(got[i], c.want[i]) {
					t.Errorf("problem %q, want one with %q", got[i], c.want[i])
				}
			}
		})
	}
}

func TestSelfImports(t *testing.T) {
	file := func(p string) string { return "package x\nimport _ \"" + modulePath + "/" + p + "\"\n" }
	runSelfTests(t, func(h *tree) []string { return checkImports(h, mayImport) },
		one("down", "engine/a.go", file("codec")),
		one("own test", "wal/a_test.go", file("wal")),
		one("sub-folder", "wal/a.go", file("wal/vfs")),
		one("up", "codec/a.go", file("engine"), "codec/a.go: imports engine"),
		one("sibling", "wal/a.go", file("netio"), "imports netio"),
		one("sibling in a test", "netio/a_test.go", file("pipeline"), "imports pipeline"),
		one("own parent", "wal/vfs/a.go", file("wal"), "imports wal"),
		one("consensus reaches out", "engine/consensus/a.go", file("pipeline"), "imports pipeline"),
		one("simulator imported", "engine/a.go", file("engine/internal/simulation"), "imports engine/internal/simulation"),
		one("profiles for the suite alone", "engine/a.go", file("profiles"), "imports profiles"),
		one("example imports suite", "examples/kv/a.go", file("cluster_benchmark/load"), "imports cluster_benchmark/load"),
		one("new package in a subtree", "wal/index/a.go", file("codec")),
		one("new package goes up", "engine/internal/fresh/a.go", file("engine"), "imports engine"),
		one("engine imports suite", "engine/fresh/a_test.go", file("cluster_benchmark/member"), "imports cluster_benchmark/member"),
		one("engine's tests import suite", "engine/tests/x/a_test.go", file("cluster_benchmark/safety"), "imports cluster_benchmark/safety"),
		one("stray folder", "util/a.go", "package util\n", "folder util is in no subtree"))
}

// inLayer applies a rule as the real layer does. It ignores unnecessary exceptions, since the trees
// of these tests lack most packages.
func inLayer(l layer, rule func(*tree, source) []string) func(*tree) []string {
	return func(h *tree) []string {
		return slices.DeleteFunc(l.check(h, rule), func(p string) bool { return strings.Contains(p, l.name+".except") })
	}
}

func TestSelfLayer(t *testing.T) {
	const steps = "package x\nfunc f() { c.Step(now, &in, &out) }\n"
	l := layer{name: "l", subtrees: []string{"x"}, except: map[string]string{"x/free": "why"}}
	runSelfTests(t, func(h *tree) []string { return l.check(h, checkSteps) },
		one("below an exception", "x/free/y/a.go", steps),
		one("similar name", "x/freer/a.go", steps, "x/freer/a.go:2", "x/free: follows the rules"),
		one("not needed", "x/free/a.go", "package x\n", "remove it from l.except"))
}

func TestSelfPurity(t *testing.T) {
	file := func(imported, body string) selfTest {
		return one(imported+body, "engine/consensus/a.go", "package consensus\nimport "+imported+"\nfunc f() {\n"+body+"\n}\n")
	}
	bad := func(s selfTest, want ...string) selfTest { s.want = want; return s }
	runSelfTests(t, inLayer(pureLayer, checkPurity),
		one("control", "engine/internal/control/a.go", "package control\nimport \"sync\"\n", "imports sync"),
		one("peers", "engine/internal/peers/a.go", "package peers\nimport \"os\"\n", "imports os"),
		one("new package", "engine/internal/fresh/a.go", "package fresh\nimport \"net\"\n", "imports net"),
		file(`"time"`, `_ = 3 * time.Second; var d time.Duration; _ = d`),
		file(`"math/rand/v2"`, `_ = rand.New(rand.NewPCG(1, 2)).IntN(3)`),
		one("tests are free", "engine/consensus/a_test.go", "package consensus\nimport \"os\"\nvar _ = os.Args\n"),
		one("other folders are free", "engine/a.go", "package engine\nimport \"os\"\nfunc f() { go f(); _ = os.Args }\n"),
		bad(file(`"time"`, `_ = time.Now()`), "uses time.Now"),
		bad(file(`clock "time"`, `_ = clock.Since(clock.Time{})`), "uses time.Since", "uses time.Time"),
		bad(file(`. "time"`, `_ = Now()`), `as "."`),
		bad(file(`"math/rand/v2"`, `_ = rand.IntN(3)`), "uses math/rand/v2.IntN"),
		bad(file(`"fmt"`, `fmt.Println()`), "uses fmt.Println"),
		bad(file(`"sync"`, `var m sync.Mutex; m.Lock()`), "imports sync"),
		bad(file(`"os"`, ``), "imports os"),
		bad(file(`"log/slog"`, ``), "imports log/slog"),
		bad(file(`"fmt"`, `go f()`), "starts a goroutine"),
		bad(file(`"fmt"`, `var c chan int; c <- 1`), "uses a channel", "uses a channel"),
		bad(file(`"fmt"`, `select {}`), "uses a channel"),
		bad(file(`"fmt"`, `println()`), "prints"))
}

func TestSelfSteps(t *testing.T) {
	runSelfTests(t, inLayer(aboveCore, checkSteps),
		one("node", "engine/internal/node/a.go", "package node\nfunc f() { core.Step(now, &in, &out) }\n", "calls the core's Step"),
		one("beside the excepted file", "engine/internal/offline/a.go", "package offline\nfunc f() { c.Step(0, &in, &out) }\n", "calls the core's Step"),
		one("core", "engine/a.go", "package engine\nfunc f() { l.core.Step(now, &in, &out) }\n", "calls the core's Step"),
		one("replica", "engine/a.go", "package engine\nfunc f() { l.member.Step(in) }\n"),
		one("owner", "engine/internal/replica/a.go", "package replica\nfunc f() { c.Step(now, &in, &out) }\n"))
}

func TestSelfMapOrder(t *testing.T) {
	types := "package codec\nimport \"example.org/other\"\ntype Set map[int]bool\ntype T struct{ M Set; S []int; O other.X }\n"
	file := func(name, body string, want ...string) selfTest {
		text := "package peers\nimport (\"maps\"; \"slices\"; \"" + modulePath + "/codec\")\n" +
			"func f(t codec.T, s []int) {\n_ = slices.Max(s)\nfor range " + body + " {}\n}\n"
		return selfTest{name, map[string]string{"codec/a.go": types, "engine/internal/peers/a.go": text}, want}
	}
	runSelfTests(t, inLayer(pureLayer, checkMapOrder),
		file("sorted keys", "slices.Sorted(maps.Keys(t.M))"),
		file("keys", "maps.Keys(t.M)", "iterates over a map"),
		file("collected values", "slices.Collect(maps.Values(t.M))", "iterates over a map"),
		file("slice", "t.S"),
		file("result of a standard function", "slices.Clone(s)"),
		file("number", "3"),
		file("map of another package", "t.M", "loops over a map"),
		file("literal", "map[int]int{}", "loops over a map"),
		file("unknown type", "t.O", "is unknown"))
}

func TestSelfGoStatements(t *testing.T) {
	runSelfTests(t, checkGoStatements,
		one("none", "x/a.go", "package x\nfunc f() {}\n"),
		one("tests are free", "x/a_test.go", "package x\nfunc f() { go f() }\n"),
		one("go", "x/a.go", "package x\nfunc f() { go f() }\n", "x/a.go:2: starts a goroutine"),
		one("wait group", "x/a.go", "package x\nfunc f() { wg.Go(f) }\n", "starts a goroutine"),
		one("end of a context", "x/a.go", "package x\nimport \"context\"\nfunc f() { context.AfterFunc(ctx, f) }\n", "starts a goroutine"),
		one("timer", "x/a.go", "package x\nimport \"time\"\nfunc f() { time.AfterFunc(1, f) }\n", "starts a goroutine"))
	file := func(name, body string, want ...string) selfTest {
		return one(name, "x/a.go", "package x\nfunc f() {\n"+body+"\n}\n", want...)
	}
	runSelfTests(t, checkGoStatements,
		file("explained", "// Goroutine: reads; ended by Close.\ngo f()"),
		file("in a longer comment", "// Reading blocks.\n// Goroutine: reads;\n// ended by Close.\ngo f()"),
		file("without its end", "// Goroutine: reads.\ngo f()", "starts a goroutine"),
		file("another comment", "// It reads; that blocks.\ngo f()", "starts a goroutine"),
		file("one comment for two", "// Goroutine: reads; ended by Close.\ngo f()\ngo f()", "x/a.go:5: starts a goroutine"))
}

func TestSelfAudience(t *testing.T) {
	runSelfTests(t, func(h *tree) []string { return checkAudience(h, []string{"engine"}) },
		one("for programs", "engine/a.go", "package engine\n"),
		one("internal", "engine/internal/x/a.go", "package x\n"),
		one("command", "engine/x/a.go", "package main\n"),
		one("says so", "engine/x/a.go", "// Package x is not for\n// programs. It sends.\npackage x\n"),
		one("too late", "engine/x/a.go", "// Package x sends. It is not for programs.\npackage x\n", "engine/x: programs can import it"),
		one("no documentation", "engine/x/a.go", "package x\n", "engine/x: programs can import it"))
}

func TestSelfSleeps(t *testing.T) {
	file := func(name, body string, want ...string) selfTest {
		return one(name, "x/a_test.go", "package x\nimport (\"time\"; \"testing/synctest\"; \""+modulePath+"/engine/internal/testbed\")\nfunc f() {\n"+body+"\n}\n", want...)
	}
	runSelfTests(t, func(h *tree) []string { return checkSleeps(h, nil) },
		file("timeout of a select", "select { case <-c: case <-time.After(9): }"),
		file("timeout of an end", "select { case <-n.Done(): case <-time.After(9): t.Fatal() }"),
		file("timeout beside an end", "select { case v := <-c: g(v); case <-ctx.Done(): case <-time.After(9): }"),
		file("virtual time in a select", "synctest.Test(t, func(t *testing.T) { select { case <-ctx.Done(): case <-time.After(9): } })"),
		file("sleep that an end cuts short", "select { case <-time.After(9): case <-ctx.Done(): return }", "a test sleeps"),
		file("sleep in a select of its own", "select { case <-time.After(9): g() }", "a test sleeps"),
		file("virtual time", "synctest.Test(t, func(t *testing.T) { time.Sleep(9) })"),
		file("virtual time by name", "testbed.Virtually(t, g) }\nfunc g(t *testing.T) { time.Sleep(9)"),
		file("virtual subtest", "testbed.RunVirtually(t, \"a\", func(t *testing.T) { time.Sleep(9) })"),
		file("real time too", "testbed.Virtually(t, g); g(t) }\nfunc g(t *testing.T) { time.Sleep(9)", "a test sleeps"),
		file("sleep beside virtual time", "testbed.Virtually(t, g); time.Sleep(9)", "a test sleeps"),
		file("sleep", "time.Sleep(9)", "a test sleeps"),
		file("sleep in disguise", "<-time.After(9)", "a test sleeps"))
	runSelfTests(t, func(h *tree) []string { return checkSleeps(h, map[string]string{"x/a_test.go": "why"}) },
		file("allowed", "time.Sleep(9)"),
		file("not needed", "", "remove it from sleepFiles"))
}

func TestSelfPanics(t *testing.T) {
	file := func(argument string, want ...string) selfTest {
		return one(argument, "x/a.go", "package x\nimport \"fmt\"\nfunc f() { panic("+argument+") }\n", want...)
	}
	runSelfTests(t, checkPanics,
		file(`"BUG: text"`), file(`"BUG: " + err.Error()`), file(`fmt.Sprintf("BUG: %d", 1)`),
		file(`"text"`, "x/a.go:3: a panic"), file(`err`, "a panic"), file(`fmt.Sprintf("%d", 1)`, "a panic"),
		one("a handler aborts", "x/a.go", "package x\nimport \"net/http\"\nfunc f() { panic(http.ErrAbortHandler) }\n"),
		one("tests are free", "x/a_test.go", "package x\nfunc f() { panic(1) }\n"))
}

func TestSelfIgnoredErrors(t *testing.T) {
	file := func(statement string, want ...string) selfTest {
		return one(statement, "wal/vfs/a.go", "package vfs\nfunc f() {\n"+statement+"\n}\n", want...)
	}
	runSelfTests(t, func(h *tree) []string { return checkIgnoredErrors(h, "wal", nil) },
		file("err := f.Sync()"), file("return errors.Join(err, f.Close())"), file("f.Unlock()"),
		file("f.Sync()", "error of f.Sync is ignored"),
		file("defer f.Close()", "error of f.Close is ignored"),
		file("_ = f.Close()", "error of f.Close is ignored"),
		file("n, _ := f.Write(b)", "error of f.Write is ignored"),
		file("os.Rename(a, b)", "error of os.Rename is ignored"),
		one("other folders are free", "x/a.go", "package x\nfunc f() { f.Close() }\n"))
	allowed := map[string]string{"wal/vfs/a.go: h.file.Write": "why"}
	runSelfTests(t, func(h *tree) []string { return checkIgnoredErrors(h, "wal", allowed) },
		file("h.file.Write(b)"),
		file("h.file.Write(b); f.Write(b)", "error of f.Write is ignored"),
		file("", "remove it from quietErrors"))
}

func TestSelfEnvironment(t *testing.T) {
	text := "package x\nimport \"os\"\nfunc f() { os.Getenv(\"X\") }\n"
	runSelfTests(t, func(h *tree) []string { return checkEnvironment(h, "engine") },
		one("main programs are free", "cluster_benchmark/a.go", text),
		one("engine", "engine/a.go", text, "reads the environment"))
}

func TestSelfFileNames(t *testing.T) {
	runSelfTests(t, checkFileNames,
		one("there", "x/a.go", "// Start with a.go.\npackage x\n"),
		selfTest{"relative", map[string]string{"x/a.go": "// See ../y/b.go.\npackage x\n", "y/b.go": "package y\n"}, nil},
		one("gone", "x/doc.go", "// Start with gone.go.\npackage x\n", "x/doc.go:1: names gone.go"))
}
