package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// tool is the go command in a folder.
type tool struct {
	dir      string
	env      []string          // added to this process's
	settings map[string]string // from "go env"
}

func newTool(dir string, env ...string) (*tool, error) {
	t := &tool{dir: dir, env: env}
	all, err := query[map[string]string](t, "env", "-json")
	if err != nil {
		return nil, err
	}
	t.settings = all[0]
	return t, nil
}

// query runs the go command, without the empty arguments, and returns the JSON values that it
// prints.
func query[T any](t *tool, args ...string) (all []T, err error) {
	c := exec.Command("go", slices.DeleteFunc(args, func(arg string) bool { return arg == "" })...)
	c.Dir = t.dir
	c.Env = append(c.Environ(), t.env...)
	out, err := c.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		return nil, errors.New(string(bytes.TrimSpace(exit.Stderr)))
	}
	for values := json.NewDecoder(bytes.NewReader(out)); err == nil && values.More(); {
		var value T
		err = values.Decode(&value)
		all = append(all, value)
	}
	return all, err
}

// flagWord matches one flag in GOFLAGS, which may be in quotes as a whole.
var flagWord = regexp.MustCompile(`"([^"]*)"|'([^']*)'|(\S+)`)

// flags returns GOFLAGS by name.
func (t *tool) flags() map[string]string {
	all := map[string]string{}
	for _, m := range flagWord.FindAllStringSubmatch(t.settings["GOFLAGS"], -1) {
		name, value, _ := strings.Cut(strings.TrimLeft(m[1]+m[2]+m[3], "-"), "=")
		all[name] = value
	}
	return all
}

func (t *tool) flag(name string) string { return t.flags()[name] }

// module is a module as the go command prints it.
type module struct {
	Path, Version, Dir, GoVersion string
	Replace                       *module

	vendored bool
}

// String says where the module's files come from.
func (m *module) String() string {
	switch {
	case m.vendored:
		return "the copy of " + m.Path + " in its vendor folder"
	case m.Replace != nil:
		return strings.TrimSpace(m.Path + " => " + m.Replace.Path + " " + m.Replace.Version)
	}
	return m.Path + " " + cmp.Or(m.Version, "in "+m.Dir)
}

// pkg is a package as "go list" prints it.
type pkg struct {
	ImportPath, Name, Dir string
	DepOnly               bool
	Module                *module

	GoFiles, CgoFiles, CFiles, CXXFiles, MFiles, HFiles, FFiles []string
	SFiles, SwigFiles, SwigCXXFiles, SysoFiles, EmbedFiles      []string

	// sum covers the source files and the version of their language.
	sum []byte
}

// build has a package's dependencies outside Go's library, and then the package itself.
type build []*pkg

// build lists the package in the tool's folder.
func (t *tool) build(flags ...string) (build, error) {
	const fields = "-json=ImportPath,Dir,DepOnly,Module,GoFiles,CgoFiles,CFiles,CXXFiles,MFiles,HFiles,FFiles," +
		"SFiles,SwigFiles,SwigCXXFiles,SysoFiles,EmbedFiles"
	all, err := query[*pkg](t, append([]string{"list", "-deps", fields}, flags...)...)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(p *pkg) bool { return p.Module == nil })
	for _, p := range all {
		p.Module.vendored = p.Dir == filepath.Join(t.vendorDir(), p.ImportPath)
		h := sha256.New()
		fmt.Fprintln(h, p.Module.GoVersion)
		for _, name := range slices.Concat(p.GoFiles, p.CgoFiles, p.CFiles, p.CXXFiles, p.MFiles, p.HFiles, p.FFiles,
			p.SFiles, p.SwigFiles, p.SwigCXXFiles, p.SysoFiles, p.EmbedFiles) {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(h, "%q %x\n", name, sha256.Sum256(text))
		}
		p.sum = h.Sum(nil)
	}
	return all, nil
}

// difference is a module from which two builds link different code.
type difference struct{ want, got *module }

// differences compares the packages that both builds have. Any other package is imported by one
// that differs.
func differences(want, got build) (all []difference) {
	wanted := map[string]*pkg{}
	for _, p := range want {
		wanted[p.ImportPath] = p
	}
	seen := map[string]bool{}
	for _, p := range got {
		if w := wanted[p.ImportPath]; w != nil && !bytes.Equal(w.sum, p.sum) && !seen[w.Module.Path] {
			seen[w.Module.Path] = true
			all = append(all, difference{w.Module, p.Module})
		}
	}
	return all
}

// codeSettings are the variables of "go env" that change the generated code on one platform.
const codeSettings = "GOVERSION GOEXPERIMENT GOFIPS140 GO386 GOAMD64 GOARM GOARM64 GOMIPS GOMIPS64 GOPPC64 GORISCV64 " +
	"CC CXX CGO_ENABLED CGO_CFLAGS CGO_CPPFLAGS CGO_CXXFLAGS CGO_FFLAGS CGO_LDFLAGS"

// version returns a checksum of the sources and settings of a build. It leaves out the engine,
// whose commit results have, and the folders, so that a copy has the same version.
func (b build) version(t *tool, suite string, godebug []setting) (string, error) {
	h := sha256.New()
	for _, p := range b {
		if !p.DepOnly || p.Module.Path != suite {
			fmt.Fprintf(h, "%s %x\n", p.ImportPath, p.sum)
		}
	}
	for name := range strings.FieldsSeq(codeSettings) {
		fmt.Fprintln(h, t.settings[name])
	}
	flags := t.flags()
	for _, harmless := range []string{"a", "buildvcs", "count", "mod", "modcacherw", "p", "v", "x"} {
		delete(flags, harmless)
	}
	if file := flags["pgo"]; file != "" && file != "auto" && file != "off" {
		profile, err := os.ReadFile(file)
		if err != nil || !filepath.IsAbs(file) {
			return "", fmt.Errorf("GOFLAGS has -pgo=%s, want the absolute path of a readable profile", file)
		}
		flags["pgo"] = string(profile)
	}
	fmt.Fprintln(h, flags, godebug)
	return fmt.Sprintf("%x", h.Sum(nil)[:4]), nil
}
