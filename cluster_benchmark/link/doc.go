// Command link is a part of the benchmark suite and not for programs: it prepares the build of
// "bench.sh --with", which adds a user's package to the suite without a change to either module.
//
//	link PACKAGE SUITE OUT
//
// All three are absolute paths of folders. OUT gets these files:
//
//	go.work        the modules of both, with the user's replacements, godebug lines and toolchain
//	overlay.json   adds a file to the suite that imports the package and sets its version
//	ldflags        the linker flags in GOFLAGS, which the suite's own would override
//	cgo            the packages that use cgo, which builds for other hosts lack
//
// The reference is the user's own build, as "go list" reports it in PACKAGE. The source files of
// both builds are compared, and standard error names each difference that can't be removed.
//
// Read main.go first; then build.go, what a build consists of; workspace.go; and vendor.go.
package main
