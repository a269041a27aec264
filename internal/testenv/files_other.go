//go:build !linux

package testenv

// isUsable is false, since other systems mount no file system in memory by default.
func isUsable(string) bool { return false }
