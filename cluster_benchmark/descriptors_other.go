//go:build !unix

package main

import "math"

// descriptorsMax returns the limit of file descriptors of this process; there is none to speak of.
func descriptorsMax() int { return math.MaxInt32 }
