//go:build unix

package main

import (
	"math"
	"syscall"
)

// descriptorsMax returns the process's limit of open files, which Go has raised at startup.
func descriptorsMax() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || uint64(limit.Cur) > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(limit.Cur)
}
