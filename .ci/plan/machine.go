package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// variable matches the environment variables that change a build or a test.
var variable = regexp.MustCompile(`^(MILLRACE_|GO|CGO_|CARGO|RUST|WINE|QEMU|LC_|LD_|(LANG|TMPDIR|TZ)=)`)

// ofThisProcess lists the settings of go env that differ between clones or calls, but change no
// result.
var ofThisProcess = []string{"GOMOD", "GOGCCFLAGS"}

// outsideFiles matches the flags with which the go command reads files that no key covers.
var outsideFiles = regexp.MustCompile(`-(overlay|modfile|toolexec|exec|pgo)=`)

// environment returns a digest of the Go toolchain and its settings, the environment variables, the
// kernel, the user and the number of cores.
func (r repository) environment() (string, error) {
	c := exec.Command("go", "env", "-json")
	c.Dir = string(r)
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	var settings map[string]string
	if err := json.Unmarshal(out, &settings); err != nil {
		return "", err
	}
	inWorkspace := settings["GOWORK"] != "" && settings["GOWORK"] != "off"
	if inWorkspace || outsideFiles.MatchString(settings["GOFLAGS"]) {
		return "", errors.New("a workspace or GOFLAGS may bring in other files")
	}
	facts := slices.DeleteFunc(os.Environ(), func(v string) bool { return !variable.MatchString(v) })
	for name, value := range settings {
		if !slices.Contains(ofThisProcess, name) {
			facts = append(facts, name+"="+value)
		}
	}
	slices.Sort(facts)
	return digest(append(facts, outputOf("uname", "-srvm"), fmt.Sprint(os.Geteuid(), runtime.NumCPU()))...), nil
}

// besidePath lists the folders of programs that checks call by their whole path.
var besidePath = []string{"/usr/sbin", "/usr/lib/wine"}

// programs returns a line for each installed program, which changes when the program is replaced.
// Asking each for its version would need a list of all that the tests call.
func programs() (lines []string) {
	seen := map[string]bool{}
	for _, folder := range append(filepath.SplitList(os.Getenv("PATH")), besidePath...) {
		entries, _ := os.ReadDir(folder) // PATH may name folders that don't exist
		for _, entry := range entries {
			name := entry.Name()
			info, err := os.Stat(filepath.Join(folder, name))
			// Another check may be installing a package, whose files have a suffix meanwhile.
			if err != nil || info.IsDir() || seen[name] || strings.Contains(name, ".dpkg-") {
				continue
			}
			seen[name] = true
			lines = append(lines, fmt.Sprintf("%q %d %d", name, info.Size(), info.ModTime().UnixNano()))
		}
	}
	// With rustup, the files in PATH are the same for all versions.
	if version := outputOf("rustc", "--version"); version != "" {
		lines = append(lines, version)
	}
	return lines
}

// outputOf returns the output of a program, or "" if it can't run.
func outputOf(program string, args ...string) string {
	out, _ := exec.Command(program, args...).Output()
	return strings.TrimSpace(string(out))
}
