// Package disktest provides tests with disks whose power can be cut. It is separate from package
// loopdisk so that programs that import that don't contain package testing.
//
// Tests that need root, mount file systems or make network namespaces have the build tag root, so
// that go test ./... leaves the machine alone; so has this package.
package disktest
