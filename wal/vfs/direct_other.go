//go:build !linux

package vfs

// directFlag is 0 where [Direct] is not supported.
const directFlag = 0
