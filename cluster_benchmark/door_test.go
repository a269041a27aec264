package main

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

// doorSuite prints its arguments. With --programs, it lists the given programs, rejects "bad", or
// prints help.
const doorSuite = `package main

import (
	"fmt"
	"os"
	"slices"
)

func main() {
	switch args := os.Args[1:]; {
	case len(args) < 2 || args[1] != "--programs":
		fmt.Println(args)
	case slices.Contains(args, "bad"):
		fmt.Fprintln(os.Stderr, "bad: refused")
		os.Exit(2)
	case slices.Contains(args, "--help"):
		fmt.Println("help of fine:\n  fine")
	default:
		for _, name := range args[2:] {
			fmt.Println(name)
		}
	}
}
`

// door is a copy of bench.sh in its own tree, with a suite that prints its arguments.
type door struct {
	t    *testing.T
	root string
	path string // the PATH of bench.sh
}

func newDoor(t *testing.T) *door {
	t.Helper()
	if testing.Short() {
		t.Skip("builds programs")
	}
	d := &door{t, t.TempDir(), t.TempDir()}
	for _, tool := range []string{"bash", "env", "go", "git", "dirname", "readlink", "mkdir", "rm", "cp"} {
		found, err := exec.LookPath(tool)
		if err != nil {
			t.Skipf("bench.sh needs %s: %v", tool, err)
		}
		if err := os.Symlink(found, filepath.Join(d.path, tool)); err != nil {
			t.Fatal(err)
		}
	}
	script, err := os.ReadFile("../bench.sh")
	if err != nil {
		t.Fatal(err)
	}
	d.write(d.root, "bench.sh", string(script))
	d.write(d.root, "go.mod", "module example.org/suite\n\ngo 1.27\n")
	d.write(d.root, "cluster_benchmark/main.go", doorSuite)
	return d
}

func (d *door) write(dir, name, content string) {
	d.t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		d.t.Fatal(err)
	}
	if err := writeProgram(path, []byte(content)); err != nil {
		d.t.Fatal(err)
	}
}

// open runs bench.sh and returns its standard output.
func (d *door) open(args ...string) string {
	d.t.Helper()
	c := exec.Command(filepath.Join(d.root, "bench.sh"), args...)
	c.Dir = d.t.TempDir()
	c.Env = append(os.Environ(), "PATH="+d.path)
	out, err := c.Output()
	if err != nil {
		var exit *exec.ExitError
		errors.As(err, &exit)
		d.t.Fatalf("%v: %v\n%s%s", c.Args, err, out, exit.Stderr)
	}
	return string(out)
}

// built returns the files in bin/peers, with the contents of text files.
func (d *door) built() map[string]string {
	d.t.Helper()
	found := map[string]string{}
	entries, err := os.ReadDir(filepath.Join(d.root, "bin/peers"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.t.Fatal(err)
	}
	for _, e := range entries {
		found[e.Name()] = ""
		if filepath.Ext(e.Name()) == whyExtension {
			data, err := os.ReadFile(filepath.Join(d.root, "bin/peers", e.Name()))
			if err != nil {
				d.t.Fatal(err)
			}
			found[e.Name()] = string(data)
		}
	}
	return found
}

// TestDoor: bench.sh builds the programs that it can, and records why it can't build the others.
func TestDoor(t *testing.T) {
	t.Parallel()
	d := newDoor(t)
	const good, bad = "package main\n\nfunc main() {}\n", "package main\n\nfunc main() { undefined() }\n"
	for name, source := range map[string]string{"fine": good, "broken": bad} {
		d.write(d.root, "cluster_benchmark/peers/"+name+"/go.mod", "module example.org/"+name+"\n\ngo 1.27\n")
		d.write(d.root, "cluster_benchmark/peers/"+name+"/main.go", source)
	}
	d.write(d.root, "cluster_benchmark/peers/rusty/Cargo.toml", "")
	// A second build of the same source, with other modules and a tag.
	d.write(d.root, "cluster_benchmark/peers/fine/fine-new.mod", "module example.org/fine\n\ngo 1.27\n")
	d.write(d.root, "cluster_benchmark/peers/fine/tagged.go", "//go:build fine_new\n\npackage main\n\nfunc init() { println(\"newer\") }\n")

	if got := d.open(); got != "[run quick]\n" {
		t.Errorf("without arguments it runs %q", got)
	}
	if got := d.open("list", "a b"); got != "[list a b]\n" || len(d.built()) > 0 {
		t.Errorf("list: it runs %q and builds %v, want no programs around libraries", got, d.built())
	}
	if got := d.open("peers", "--help"); got != "[peers --help]\n" || len(d.built()) > 0 {
		t.Errorf("peers --help: it runs %q and builds %v", got, d.built())
	}
	if got := d.open("peers", "fine"); got != "[peers fine]\n" || len(d.built()) != 1 {
		t.Errorf("peers with one library: it runs %q and builds %v", got, d.built())
	}
	d.open("peers", "fine-new")
	newer := filepath.Join(d.root, "bin/peers/fine-new")
	if out, err := exec.Command(newer).CombinedOutput(); err != nil || string(out) != "newer\n" {
		t.Errorf("the program with another version of a library says %q (%v)", out, err)
	}
	if err := os.Remove(newer); err != nil {
		t.Error(err)
	}
	refused := exec.Command(filepath.Join(d.root, "bench.sh"), "peers", "bad", "broken")
	refused.Env = append(os.Environ(), "PATH="+d.path)
	if out, err := refused.CombinedOutput(); refused.ProcessState.ExitCode() != exitUsage || string(out) != "bad: refused\n" || len(d.built()) != 1 {
		t.Errorf("refused arguments: %v, %q, built are %v", err, out, d.built())
	}
	if got := d.open("peers", "fine", "broken", "rusty"); got != "[peers fine broken rusty]\n" {
		t.Errorf("peers: it runs %q", got)
	}
	built := d.built()
	if _, ok := built["fine"]; !ok || len(built) != 3 || built["rusty.why"] != "cargo, which builds it, is not on PATH\n" ||
		!strings.HasSuffix(built["broken.why"], "undefined: undefined\n") || strings.Count(built["broken.why"], "\n") != 1 {
		t.Errorf("built are %q", built)
	}

	// The line that says why is neither the first nor the last.
	d.write(d.path, "cargo", "#!/usr/bin/env bash\nprintf 'Compiling thiserror\\nerror: no toolchain is chosen\\nhelp: choose one\\n  13: <unknown>\\n' >&2\nexit 1\n")
	d.open("peers", "rusty")
	if why := d.built()["rusty.why"]; why != "error: no toolchain is chosen\n" {
		t.Errorf("a broken cargo: %q", why)
	}

	// Fixed programs and those with newly installed tools are built; programs that no longer
	// compile are removed.
	d.write(d.root, "cluster_benchmark/peers/broken/main.go", good)
	d.write(d.root, "cluster_benchmark/peers/fine/main.go", bad)
	d.write(d.path, "cargo", "#!/usr/bin/env bash\nset -eu\n"+
		"mkdir -p \"${*: -1}/release\"\necho > \"${*: -1}/release/rusty-peer\"\n")
	d.open("peers", "fine", "broken", "rusty")
	built = d.built()
	_, broken := built["broken"]
	_, rusty := built["rusty"]
	if len(built) != 3 || !broken || !rusty || built["fine.why"] == "" {
		t.Errorf("built later are %q", built)
	}
}

// TestDoorStamps: a program reports its commit and whether its source was modified, if git tracks
// the source.
func TestDoorStamps(t *testing.T) {
	testenv.OnlyFull(t, "builds programs")
	t.Parallel()
	d := newDoor(t)
	git := func(args ...string) {
		t.Helper()
		c := exec.Command("git", append([]string{"-C", d.root, "-c", "user.name=a", "-c", "user.email=a@example.org"}, args...)...)
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", c.Args, err, out)
		}
	}
	build, err := os.ReadFile("result/build.go")
	if err != nil {
		t.Fatal(err)
	}
	const module = "github.com/millrace/millrace"
	d.write(d.root, "go.mod", "module "+module+"\n\ngo 1.27\n")
	d.write(d.root, ".gitignore", "/bin/\n/exported/\n")
	d.write(d.root, "cluster_benchmark/result/build.go", string(build))
	d.write(d.root, "cluster_benchmark/own/own.go", "package own\n\nvar Version string\n")
	d.write(d.root, "cluster_benchmark/main.go", "package main\n\nimport \""+module+"/cluster_benchmark/result\"\n\n"+
		"func main() {\n\tb := result.ThisBuild()\n\tprint(b.Commit, \" \", b.Modified())\n}\n")
	git("init", "-q")
	git("add", ".")
	git("commit", "-q", "-m", "first")
	main, linked := d.root, filepath.Join(d.root, "bin/linked") // inside another working copy, which is at a different commit
	git("worktree", "add", "-q", linked)
	git("commit", "-q", "--allow-empty", "-m", "second")
	if err := os.CopyFS(filepath.Join(main, "exported"), os.DirFS(filepath.Join(linked))); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(main, "exported/.git")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, commit, changed, modified string }{
		{main, "HEAD", "", "false"}, {linked, "HEAD~1", "", "false"}, {linked, "HEAD~1", "new", "true"}, {filepath.Join(main, "exported"), "", "", ""},
	} {
		want := "unknown "
		if c.commit != "" {
			hash, err := exec.Command("git", "-C", main, "rev-parse", c.commit).Output()
			if err != nil {
				t.Fatal(err)
			}
			want = strings.TrimSpace(string(hash)) + " " + c.modified
		}
		if c.changed != "" {
			d.write(c.dir, c.changed, "")
		}
		run := exec.Command(filepath.Join(c.dir, "bench.sh"))
		if out, err := run.CombinedOutput(); err != nil || !strings.HasSuffix("\n"+string(out), "\n"+want) {
			t.Errorf("%s: %q, %v, want %q", c.dir, out, err, want)
		}
	}
}

// TestDoorThroughLinks: bench.sh finds its suite when run through one or more symbolic links.
func TestDoorThroughLinks(t *testing.T) {
	t.Parallel()
	d := newDoor(t)
	elsewhere := t.TempDir()
	if err := os.Symlink(filepath.Join(d.root, "bench.sh"), filepath.Join(elsewhere, "first")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("first", filepath.Join(elsewhere, "second")); err != nil {
		t.Fatal(err)
	}
	c := exec.Command(filepath.Join(elsewhere, "second"), "list")
	c.Env = append(os.Environ(), "PATH="+d.path)
	if out, err := c.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), "bench.sh: building the suite. ") || !strings.HasSuffix(string(out), "\n[list]\n") {
		t.Errorf("%v, %q", err, out)
	}
}
