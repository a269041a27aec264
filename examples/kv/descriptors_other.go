//go:build !unix

package main

import "math"

// descriptorsMax returns the process's limit of open files; there is none to speak of.
func descriptorsMax() int { return math.MaxInt32 }
