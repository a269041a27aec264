//go:build !linux

package vfs

// filtered reports whether the process may have a seccomp filter, which only Linux has.
func filtered() bool { return false }
