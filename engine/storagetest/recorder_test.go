package storagetest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// recorder is a [testing.TB] for cases that are expected to fail.
type recorder struct {
	testing.TB
	problems []string
	cleanups []func()
	temps    []string
}

// stop is the panic with which a recorder ends a case.
type stop struct{}

func (r *recorder) Helper() {}

func (r *recorder) Errorf(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}
func (r *recorder) Error(args ...any)                 { r.Errorf("%s", fmt.Sprintln(args...)) }
func (r *recorder) Fatalf(format string, args ...any) { r.Errorf(format, args...); panic(stop{}) }
func (r *recorder) Fatal(args ...any)                 { r.Error(args...); panic(stop{}) }
func (r *recorder) Cleanup(f func())                  { r.cleanups = append(r.cleanups, f) }

func (r *recorder) TempDir() string {
	dir, err := os.MkdirTemp("", "storagetest")
	if err != nil {
		panic(err)
	}
	r.temps = append(r.temps, dir)
	return dir
}

// attempt runs a case and returns its failures, including panics. skipped says why the case didn't
// apply.
func attempt(t *testing.T, run func(t testing.TB) string) (problems, skipped string) {
	r := &recorder{TB: t}
	func() {
		defer func() {
			if p := recover(); p != nil && p != (stop{}) {
				r.problems = append(r.problems, fmt.Sprint("panic: ", p))
			}
		}()
		skipped = run(r)
	}()
	for _, v := range slices.Backward(r.cleanups) {
		v()
	}
	for _, dir := range r.temps {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	}
	return strings.Join(r.problems, "\n"), skipped
}

// shortTimeout is for logs that report at once or never.
const shortTimeout = 3 * time.Millisecond
