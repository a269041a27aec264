package cleanup

import (
	"os/exec"
	"syscall"
)

// Bind makes a process that is not started yet end with this one: the kernel kills it, even if it
// was stopped or hangs. Signals of the terminal do not reach it; the run ends it. (To be exact, it
// ends with the thread that starts it: a goroutine that locks its thread must unlock it.)
func Bind(process *exec.Cmd) {
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
