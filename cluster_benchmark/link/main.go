package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

func main() {
	err := errors.New("want three folders: the package, the suite and the output")
	if len(os.Args) == 4 {
		err = link(os.Args[1], os.Args[2], os.Args[3])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// note tells the user how the measured build differs from their own.
func (t *tool) note(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "bench.sh: --with %s:\n  %s\n", t.dir, fmt.Sprintf(format, args...))
}

func link(folder, suite, out string) error {
	user, err := newTool(folder)
	if err != nil {
		return err
	}
	for _, name := range []string{"overlay", "modfile"} {
		if value := user.flag(name); value != "" {
			return fmt.Errorf("GOFLAGS has -%s=%s, want none, since --with needs its own workspace and overlay", name, value)
		}
	}
	mode := ""
	if user.flag("mod") == "mod" {
		mode = "-mod=readonly" // links the same, and leaves the user's go.mod as it is
	}
	want, err := user.build("-e", mode)
	if err != nil {
		// Such a module may still build beside the suite, which supplies missing requirements.
		user.note("your own go build fails, so library versions are unchecked and no vendor folder is used:\n%v", err)
	}
	w, err := newWorkspace(user, suite, out)
	if err != nil {
		return err
	}
	if err := w.addVendored(want); err != nil {
		return err
	}
	got, err := w.match(want)
	if err != nil {
		return err
	}
	for _, d := range differences(want, got) {
		if d.want.Path == w.suite.Module.Path {
			user.note("the engine is this clone's; your own build links %s", d.want)
		} else {
			user.note("the suite needs %s, so that is measured; your own build links %s", d.got, d.want)
		}
	}
	if ours, theirs := w.tool.settings["GOVERSION"], user.settings["GOVERSION"]; ours != theirs {
		user.note("the suite needs %s; your own build uses %s", ours, theirs)
	}
	noteMainPackages(user, mode)
	return w.writeOverlay(got)
}

// match gives the workspace the libraries of the user's build, as far as the suite compiles with
// them, and returns its build.
func (w *workspace) match(want build) (build, error) {
	got, err := w.build()
	if err != nil {
		return nil, err
	}
	plain := maps.Clone(w.replaced)
	pins := map[string]string{}
	var order []string
	for _, d := range differences(want, got) {
		if path := d.want.Path; path != w.suite.Module.Path {
			if pins[path], err = w.sourceOf(d); err != nil {
				return nil, err
			}
			order = append(order, path)
			w.replace(path, pins[path])
		}
	}
	if len(pins) == 0 {
		return got, nil
	}
	// Libraries may need each other's versions, so they are tried together before one by one.
	if !w.compiles() {
		w.replaced = plain
		for _, path := range order {
			before := maps.Clone(w.replaced)
			if w.replace(path, pins[path]); !w.compiles() {
				w.replaced = before
			}
		}
	}
	return w.build()
}

var debugDirective = regexp.MustCompile(`(?m)^//go:debug\s+(\S+)`)

// noteMainPackages names the settings that apply only to the user's own programs. A module can
// have several programs, so the suite can't choose among them.
func noteMainPackages(user *tool, mode string) {
	pattern := filepath.Join(filepath.Dir(user.settings["GOMOD"]), "...")
	all, _ := query[pkg](user, "list", "-e", "-find", "-json=Name,Dir,GoFiles", mode, pattern) // link has reported a failure
	for _, p := range all {
		if p.Name != "main" {
			continue
		}
		profile := filepath.Join(p.Dir, "default.pgo")
		if _, err := os.Stat(profile); err == nil && (user.flag("pgo") == "" || user.flag("pgo") == "auto") {
			user.note("your program's profile is not used; to use it, set GOFLAGS=-pgo=%s", profile)
		}
		for _, name := range p.GoFiles {
			file := filepath.Join(p.Dir, name)
			text, _ := os.ReadFile(file) // the workload doesn't need it
			for _, m := range debugDirective.FindAllSubmatch(text, -1) {
				user.note("//go:debug in %s does not apply; to apply it, set GODEBUG=%s", file, m[1])
			}
		}
	}
}

// writeOverlay writes all files but go.work.
func (w *workspace) writeOverlay(b build) error {
	const source = "package main\nimport _ %q\nimport %q\nfunc init() { own.Version = %q }\n"
	suite := w.suite.Module.Path
	version, err := b.version(w.tool, suite, w.godebug)
	if err != nil {
		return err
	}
	overlay, err := json.Marshal(map[string]any{
		"Replace": map[string]string{"cluster_benchmark/with_linked.go": filepath.Join(w.out, "linked")},
	})
	var cgo []string
	for _, p := range b {
		if len(p.CgoFiles) > 0 {
			cgo = append(cgo, p.ImportPath)
		}
	}
	return errors.Join(err,
		w.write("linked", fmt.Sprintf(source, b[len(b)-1].ImportPath, suite+"/cluster_benchmark/own", version)),
		w.write("overlay.json", string(overlay)),
		w.write("ldflags", strings.TrimPrefix(w.tool.flag("ldflags"), "all=")),
		w.write("cgo", strings.Join(cgo, ", ")))
}
