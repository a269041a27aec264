package main

import (
	"cmp"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// A workspace can't use the user's vendor folder, which lacks the suite's packages. So vendored
// modules are copied to this folder, and replace the originals. The dot hides it from "./...".
const copiesDir = ".vendored"

func (t *tool) vendorDir() string { return filepath.Join(filepath.Dir(t.topFile()), "vendor") }

// addVendored adds the vendored modules that the suite doesn't need, since their originals may be
// out of reach. The others are copied only if they differ, which spares compiling the engine again.
func (w *workspace) addVendored(b build) error {
	if err := os.RemoveAll(filepath.Join(w.out, copiesDir)); err != nil {
		return err
	}
	if !slices.ContainsFunc(b, func(p *pkg) bool { return p.Module.vendored }) {
		return nil
	}
	list, err := os.ReadFile(filepath.Join(w.user.vendorDir(), "modules.txt"))
	if err != nil {
		return err
	}
	w.vendored = vendoredModules(string(list))
	members, err := query[module](w.user, "list", "-m", "-json")
	if err != nil {
		return err
	}
	for path := range w.vendored {
		shared := slices.ContainsFunc(w.suite.Require, func(n name) bool { return n.Path == path })
		member := slices.ContainsFunc(members, func(m module) bool { return m.Path == path })
		if shared || member || path == w.suite.Module.Path {
			continue
		}
		source, err := w.copyVendored(path, "")
		if err != nil {
			return err
		}
		w.replace(path, source)
	}
	return nil
}

// vendoredModules returns the Go version, or "", of each module in a modules.txt.
func vendoredModules(list string) map[string]string {
	all, path := map[string]string{}, ""
	for line := range strings.Lines(list) {
		switch words := strings.Fields(strings.ReplaceAll(line, ";", " ")); {
		case len(words) < 3:
		case words[0] == "#" && words[2] != "=>":
			path = words[1]
			all[path] = ""
		case words[0] == "##" && words[len(words)-2] == "go":
			all[path] = words[len(words)-1]
		}
	}
	return all
}

// copyVendored makes a module of vendored packages, and returns it as the source of a replace line.
// The folder original, unless it is "", supplies the packages that are not vendored.
func (w *workspace) copyVendored(path, original string) (string, error) {
	to := filepath.Join(w.out, copiesDir, url.PathEscape(path))
	if err := os.MkdirAll(to, 0o755); err != nil {
		return "", err
	}
	for _, from := range []string{filepath.Join(w.user.vendorDir(), path), original} {
		if _, err := os.Stat(from); err != nil { // a module may be listed without any package
			continue
		}
		if err := w.copyMissing(path, from, to); err != nil {
			return "", err
		}
	}
	// It needs no requirements, since the go.mod files of the user and the suite list them all.
	text := fmt.Sprintf("module %q\n", path)
	if v := w.vendored[path]; v != "" {
		text += "go " + v + "\n"
	}
	return strconv.Quote(to), os.WriteFile(filepath.Join(to, "go.mod"), []byte(text), 0o644)
}

// copyMissing copies the tree of an import path. It skips other modules, and the packages and files
// that the destination has already.
func (w *workspace) copyMissing(path, from, to string) error {
	entries, err := os.ReadDir(from)
	if err = cmp.Or(err, os.MkdirAll(to, 0o755)); err != nil {
		return err
	}
	present, err := os.ReadDir(to)
	hasPackage := slices.ContainsFunc(present, func(e fs.DirEntry) bool { return !e.IsDir() && filepath.Ext(e.Name()) == ".go" })
	for _, e := range entries {
		source, target := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		_, isModule := w.vendored[path+"/"+e.Name()]
		_, absent := os.Stat(target)
		switch {
		case err != nil:
			return err
		case e.IsDir() && !isModule:
			err = w.copyMissing(path+"/"+e.Name(), source, target)
		case !e.IsDir() && !hasPackage && absent != nil:
			var text []byte
			if text, err = os.ReadFile(source); err == nil {
				err = os.WriteFile(target, text, 0o644)
			}
		}
	}
	return err
}
