//go:build unix

package main

import (
	"math"
	"syscall"
)

// descriptorsMax returns the limit of file descriptors of this process, which Go has raised as far
// as possible.
func descriptorsMax() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || uint64(limit.Cur) > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(limit.Cur)
}
