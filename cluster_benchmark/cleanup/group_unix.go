//go:build unix && !linux

package cleanup

import (
	"os/exec"
	"syscall"
)

// Bind keeps the signals of the terminal from a process that is not started yet; the run ends it,
// or it ends itself once this process is gone.
func Bind(process *exec.Cmd) { process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
