package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

// withDoor has a small suite and a user's module. The user links the libraries "private" and
// "common", and the suite another package of "common".
type withDoor struct {
	*door
	home string
}

func newWithDoor(t *testing.T) *withDoor {
	d := &withDoor{newDoor(t), filepath.Join(t.TempDir(), "my code")}
	d.addLinker()
	for _, dir := range []string{"private", "private-fork", "common", "common-old"} {
		name, _, _ := strings.Cut(dir, "-")
		d.write(d.home, dir+"/go.mod", "module example.org/"+name+"\ngo 1.27\n")
		d.write(d.home, dir+"/a.go", "package "+name+`; var Copy = "`+dir+`"`)
		d.write(d.home, dir+"/more/a.go", "package more")
	}
	d.write(d.root, "go.mod", "module example.org/suite\ngo 1.27\nrequire example.org/common v1.1.0\n")
	d.write(d.root, "cluster_benchmark/own/own.go", "package own; var Version string")
	d.write(d.root, "cluster_benchmark/main.go", `package main
import ("example.org/suite/cluster_benchmark/own"; _ "example.org/common/more")
func main() { println("version", own.Version) }`)
	d.write(d.home, "mine/a.go", `package mine
import ("example.org/private"; "example.org/common")
func init() { defer func() { println(private.Copy, common.Copy, recover() == nil) }(); panic(nil) }`)
	d.write(d.home, "mine/go.mod", `module example.org/mine
go 1.27
require example.org/private v1.0.0
require example.org/common v1.1.0
replace example.org/private => ../private
replace example.org/common v1.0.0 => ../common-old
replace example.org/common v1.1.0 => ../common
`)
	return d
}

// addLinker adds what bench.sh needs for --with.
func (d *door) addLinker() {
	d.path = os.Getenv("PATH")
	if err := os.CopyFS(filepath.Join(d.root, "cluster_benchmark", "link"), os.DirFS("link")); err != nil {
		d.t.Fatal(err)
	}
}

// shell runs a script in the user's module, and returns all of its output.
func (d *withDoor) shell(script string) string {
	d.t.Helper()
	c := exec.Command("bash", "-ec", script, filepath.Join(d.root, "bench.sh"))
	c.Dir = filepath.Join(d.home, "mine")
	c.Env = append(c.Environ(), "GOPROXY=off", "GOFLAGS=-buildvcs=false", "GOWORK=")
	out, err := c.CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func TestWithBuildsWhatTheUserBuilds(t *testing.T) {
	testenv.OnlyFull(t, "builds programs")
	t.Parallel()
	const (
		bench = "\n\"$0\" --with . list"
		older = "go mod edit -require example.org/common@v1.0.0"
		patch = `; for p in private common; do echo "package $p; var Copy = \"patched\"" >vendor/example.org/$p/a.go; done`
	)
	d := newWithDoor(t)
	_, plain, _ := strings.Cut(d.shell("cp -R .. ../../saved"+bench), "version ")
	cases := []struct {
		change, want string
		sameVersion  bool
	}{
		{change: "go work init .; go work edit -replace example.org/private=../private-fork", want: "private-fork common false"},
		{change: "go mod vendor; rm -r ../private" + patch, want: "patched patched false"},
		{change: "go work init .; go work vendor" + patch, want: "patched patched false"},
		{change: "go mod vendor; GOFLAGS=-mod=mod" + patch, sameVersion: true},
		{change: older, want: "private common-old false"},
		{change: older + "; rm -r ../common-old/more", want: "your own build links example.org/common => ../common-old", sameVersion: true},
		{change: "go mod edit -godebug panicnil=1", want: "private common true"},
		{change: "go work init .; go work edit -godebug panicnil=1 -godebug http2client=0", want: "private common true"},
		{change: `GOFLAGS="-tags=fast '-ldflags=-X example.org/private.Copy=set'"`, want: "set common false"},
		{change: "echo '// assembly' >a.s"},
		{change: `mkdir cmd; printf '//go:debug panicnil=1\npackage main' >cmd/a.go`, want: "set GODEBUG=panicnil=1", sameVersion: true},
	}
	for _, c := range cases {
		said := d.shell(`cd ..; rm -r ./*; cp -R ../saved/* .; cd mine; ` + c.change + bench)
		if !strings.Contains(said, cmp.Or(c.want, "private common false")) || strings.HasSuffix(said, plain) != c.sameVersion {
			t.Errorf("%+v: the plain version is %s%s", c, plain, said)
		}
	}
}

func TestTwoWithBuildBoth(t *testing.T) {
	testenv.OnlyFull(t, "builds programs")
	t.Parallel()
	d := newWithDoor(t)
	d.write(d.root, "cluster_benchmark/main.go", `package main; import "os"
func main() { os.Stdout.WriteString(os.Getenv("`+beforeProgramVariable+`")) }`)
	said := d.shell(`cp -R . ../next; go -C ../next mod edit -replace example.org/private=../private-fork
before=$("$0" --with . --with ../next list); "$before"; ! "$0" --with . --with . --with . list`)
	if !strings.Contains(said, "private-fork common false\nprivate common false\nbench.sh: --with .: a third") {
		t.Error(said)
	}
}
