package cleanup

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"
)

// roleVariable makes this program play a part in [TestServedEnds].
const roleVariable = "CLEANUP_TEST_ROLE"

// inRole returns this program in a role. It is killed if ctx ends.
func inRole(ctx context.Context, role string) *exec.Cmd {
	c := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestServedEnds$", "-test.timeout=2m")
	c.Env = append(os.Environ(), roleVariable+"="+role)
	return c
}

// play runs a child that waits for the end of its context, or a parent of such a child.
func play(t *testing.T, role string) {
	if role == "parent" {
		child := inRole(t.Context(), "child")
		child.Stdout = os.Stdout
		t.Fatal("the parent was not killed: ", child.Run())
	}
	ctx, stop := Served(context.Background())
	defer stop()
	fmt.Println("serves")
	<-ctx.Done()
	fmt.Println("cleans up")
}

// TestServedEnds checks that a child gets to clean up when it is interrupted, and when its parent
// is killed.
func TestServedEnds(t *testing.T) {
	if role := os.Getenv(roleVariable); role != "" {
		play(t, role)
		return
	}
	for role, end := range map[string]func(*os.Process) error{"child": Interrupt, "parent": (*os.Process).Kill} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c := inRole(ctx, role)
			out, err := c.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			Bind(c)
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			lines := bufio.NewReader(out)
			if line, err := lines.ReadString('\n'); line != "serves\n" {
				t.Errorf("the child says %q (%v), want that it serves", line, err)
			}
			if err := end(c.Process); err != nil {
				t.Error(err)
			}
			if line, err := lines.ReadString('\n'); line != "cleans up\n" {
				t.Errorf("the child says %q (%v), want that it cleans up", line, err)
			}
			_, _ = io.Copy(io.Discard, lines) // until the child has ended
			if err := c.Wait(); err != nil && role == "child" {
				t.Error(err)
			}
		})
	}
}
