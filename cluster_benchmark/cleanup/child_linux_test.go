package cleanup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// TestProcessesEndWithTheRun: a process ends at once when the one is gone that has started it, even
// if it is stopped.
func TestProcessesEndWithTheRun(t *testing.T) {
	if _, err := exec.LookPath("sleep"); err != nil {
		t.Skip(err)
	}
	out, answer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	parent := exec.Command(os.Args[0])
	parent.Env, parent.Stdout = append(os.Environ(), parentVariable+"=1"), answer
	if err := errors.Join(parent.Start(), answer.Close()); err != nil {
		t.Fatal(err)
	}
	var child int
	if _, err := fmt.Fscan(out, &child); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(syscall.Kill(child, syscall.SIGSTOP), parent.Process.Kill()); err != nil {
		t.Fatal(err)
	}
	_ = parent.Wait()
	_ = out.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.Copy(io.Discard, out); err != nil { // the child has the pipe too, until it ends
		t.Errorf("process %d is still there: %v, %v", child, err, syscall.Kill(child, syscall.SIGKILL))
	}
}

// parentVariable makes this program start a process and wait.
const parentVariable = "CLEANUP_TEST_PARENT"

func TestMain(m *testing.M) {
	if os.Getenv(parentVariable) == "" {
		os.Exit(m.Run())
	}
	child := exec.Command("sleep", "600")
	child.Stdout = os.Stdout
	Bind(child)
	if err := child.Start(); err != nil {
		panic(err)
	}
	fmt.Println(child.Process.Pid)
	_ = child.Wait()
}
