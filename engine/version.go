package engine

import (
	"runtime/debug"
	"sync"
)

const modulePath = "github.com/millrace/millrace"

// Version returns the version of the engine in this program, whichever module the program belongs
// to: a release, such as "v1.2.3", or a pseudo-version with the time and the commit. It is
// "(devel)" if the Go toolchain recorded neither, because the engine was built from a directory
// that go.mod names in a replace directive, or with -buildvcs=false.
func Version() string { return version() }

var version = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return versionIn(info)
})

func versionIn(info *debug.BuildInfo) string {
	if info == nil {
		return "(devel)"
	}
	for _, m := range append(info.Deps, &info.Main) {
		if m.Path != modulePath {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		if m.Version != "" {
			return m.Version
		}
	}
	return "(devel)"
}
