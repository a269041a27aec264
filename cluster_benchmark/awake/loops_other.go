//go:build !linux

package awake

import (
	"fmt"
	"runtime"
)

// Check returns the reason why the cores can't be kept awake here, or nil.
func Check() error {
	return fmt.Errorf("the loops need the idle scheduling class of Linux, and this is %s", runtime.GOOS)
}

func startLoops() error { return Check() }
