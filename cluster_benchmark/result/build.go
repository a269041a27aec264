package result

import (
	"cmp"
	"runtime"
	"runtime/debug"
	"strconv"

	"github.com/millrace/millrace/cluster_benchmark/own"
)

// Build identifies the measured program.
type Build struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	// Dirty reports changes that are not in the commit; nil if unknown.
	Dirty *bool  `json:"dirty"`
	Go    string `json:"go"`
	// WorkloadVersion is a checksum of the source files of a user's workload, "" without one.
	WorkloadVersion string `json:"workload_version,omitempty"`
}

const unknown = "unknown"

// Set by the linker, because the Go toolchain finds no git data in linked worktrees and submodules.
// Programs around other libraries set them too.
var version, commit, modified string

// ThisBuild returns the build of this binary, with "unknown" for anything that neither the
// toolchain nor the linker recorded.
func ThisBuild() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	b := Build{Version: cmp.Or(version, info.Main.Version, unknown), Commit: cmp.Or(commit, settings["vcs.revision"], unknown), Go: runtime.Version()}
	b.WorkloadVersion = own.Version
	if is, err := strconv.ParseBool(cmp.Or(modified, settings["vcs.modified"])); err == nil && b.Commit != unknown {
		b.Dirty = &is
	}
	return b
}

// Modified returns "true", "false", or "" for unknown. Older results have false with an unknown
// commit.
func (b *Build) Modified() string {
	if b.Dirty == nil || !*b.Dirty && b.Commit == unknown {
		return ""
	}
	return strconv.FormatBool(*b.Dirty)
}
