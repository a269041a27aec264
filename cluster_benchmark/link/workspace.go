package main

import (
	"errors"
	"fmt"
	"go/version"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// setting is a godebug line.
type setting struct{ Key, Value string }

// name is a module's path with a version, or with "" for all versions.
type name struct{ Path, Version string }

// String returns the name as go.work has it.
func (n name) String() string { return strconv.Quote(n.Path) + " " + n.Version }

// manifest is a go.mod or a go.work.
type manifest struct {
	Module  name
	Go      string
	Require []name
	Use     []struct{ DiskPath string }
	Replace []struct{ Old, New name }
}

// readManifest reads a file of the kind "mod" or "work".
func readManifest(t *tool, kind, file string) (manifest, error) {
	all, err := query[manifest](t, kind, "edit", "-json", file)
	if err != nil {
		return manifest{}, err
	}
	return all[0], nil
}

// workspace joins the user's modules and the suite.
type workspace struct {
	// user is the go command as the user runs it, and tool is the same within the workspace.
	user, tool    *tool
	suite         manifest
	suiteDir, out string

	goVersion string
	used      []string
	godebug   []setting
	replaced  map[name]string
	// vendored has the Go version of each module in the user's vendor folder.
	vendored map[string]string
}

func newWorkspace(user *tool, suiteDir, out string) (w *workspace, err error) {
	w = &workspace{user: user, suiteDir: suiteDir, out: out, used: []string{suiteDir}, replaced: map[name]string{}}
	if w.suite, err = readManifest(user, "mod", filepath.Join(suiteDir, "go.mod")); err != nil {
		return nil, err
	}
	w.goVersion = w.suite.Go
	if err := os.MkdirAll(out, 0o755); err != nil {
		return nil, err
	}
	top := user.topFile()
	if w.godebug, err = readGodebug(top); err != nil {
		return nil, err
	}
	if top == user.settings["GOMOD"] {
		return w, w.use(filepath.Dir(top))
	}
	return w, w.useWorkspace(top)
}

// topFile returns the go.work that governs a build, or else its go.mod.
func (t *tool) topFile() string {
	if work := t.settings["GOWORK"]; work != "" && work != "off" {
		return work
	}
	return t.settings["GOMOD"]
}

// readGodebug returns the godebug lines of a file, which "go work edit -json" omits.
func readGodebug(file string) (all []setting, err error) {
	text, err := os.ReadFile(file)
	inBlock := false
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "//")
		rest, begins := strings.CutPrefix(strings.TrimSpace(line), "godebug")
		if !begins && !inBlock {
			continue
		}
		rest = strings.TrimSpace(rest)
		if key, value, ok := strings.Cut(rest, "="); ok {
			all = append(all, setting{key, value})
		} else if rest != "" {
			inBlock = rest == "("
		}
	}
	return all, err
}

// use adds one of the user's modules. Go itself applies the replace lines of its go.mod.
func (w *workspace) use(dir string) error {
	m, err := readManifest(w.user, "mod", filepath.Join(dir, "go.mod"))
	if err != nil || m.Module.Path == w.suite.Module.Path {
		return err
	}
	w.used = append(w.used, dir)
	w.needGo(m.Go)
	for _, required := range m.Require {
		// Go would otherwise fetch the go.mod of that version, which may never have been published.
		if required.Path == w.suite.Module.Path {
			w.replaced[required] = strconv.Quote(w.suiteDir)
		}
	}
	return nil
}

// useWorkspace adds the modules, replacements and checksums of the user's go.work.
func (w *workspace) useWorkspace(file string) error {
	m, err := readManifest(w.user, "work", file)
	if err != nil {
		return err
	}
	absolute := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(filepath.Dir(file), path)
	}
	w.needGo(m.Go)
	for _, u := range m.Use {
		if err := w.use(absolute(u.DiskPath)); err != nil {
			return err
		}
	}
	for _, r := range m.Replace {
		if r.New.Version == "" {
			r.New.Path = absolute(r.New.Path)
		}
		if r.Old.Path != w.suite.Module.Path {
			w.replaced[r.Old] = r.New.String()
		}
	}
	sums, err := os.ReadFile(file + ".sum")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, w.write("go.work.sum", string(sums)))
}

func (w *workspace) needGo(least string) {
	if version.Compare("go"+least, "go"+w.goVersion) > 0 {
		w.goVersion = least
	}
}

// replace takes all versions of a module from one source.
func (w *workspace) replace(path, source string) {
	maps.DeleteFunc(w.replaced, func(old name, _ string) bool { return old.Path == path })
	w.replaced[name{Path: path}] = source
}

// sourceOf returns the replacement that gives a module the code of the user's build.
func (w *workspace) sourceOf(d difference) (string, error) {
	switch m := d.want; {
	case m.vendored:
		return w.copyVendored(m.Path, d.got.Dir)
	case m.Replace == nil:
		return name{m.Path, m.Version}.String(), nil
	case m.Replace.Version == "":
		return strconv.Quote(m.Replace.Dir), nil
	default:
		return name{m.Replace.Path, m.Replace.Version}.String(), nil
	}
}

func (w *workspace) write(file, text string) error {
	return os.WriteFile(filepath.Join(w.out, file), []byte(text), 0o644)
}

// save writes go.work.
func (w *workspace) save() (err error) {
	lines := []string{"go " + w.goVersion}
	if toolchain, _, _ := strings.Cut(w.user.settings["GOVERSION"], " "); version.Compare(toolchain, "go"+w.goVersion) > 0 {
		toolchain, _, _ = strings.Cut(toolchain, "-") // the suffix of a custom build
		lines = append(lines, "toolchain "+toolchain)
	}
	for _, s := range w.godebug {
		lines = append(lines, "godebug "+s.Key+"="+s.Value)
	}
	for _, dir := range w.used {
		lines = append(lines, "use "+strconv.Quote(dir))
	}
	first := len(lines)
	for old, source := range w.replaced {
		lines = append(lines, fmt.Sprintf("replace %s => %s", old, source))
	}
	slices.Sort(lines[first:])
	if err := w.write("go.work", strings.Join(lines, "\n")+"\n"); err != nil {
		return err
	}
	w.tool, err = newTool(w.user.dir, "GOWORK="+filepath.Join(w.out, "go.work"))
	return err
}

// build saves the workspace, and lists the user's package within it.
func (w *workspace) build() (build, error) {
	if err := w.save(); err != nil {
		return nil, err
	}
	return w.tool.build("-mod=readonly")
}

// compiles saves the workspace, and reports whether the user's package and the suite compile in it.
func (w *workspace) compiles() bool {
	if w.save() != nil {
		return false
	}
	// Given several packages, go build writes no program.
	_, err := query[any](w.tool, "build", "-mod=readonly", "-buildvcs=false", ".", w.suite.Module.Path+"/cluster_benchmark")
	return err == nil
}
