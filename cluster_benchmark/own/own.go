package own

import (
	"errors"
	"fmt"
	"iter"
	"regexp"
	"runtime"
	"strings"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/brief"
)

// Workload has the fields that package workload documents.
type Workload struct {
	Name     string
	New      func(dir string) (contract.StateMachine, error)
	Commands iter.Seq[[]byte]
}

// These are written only by init functions.
var (
	// Version is a checksum of the workload's source files, and "" in the plain suite. bench.sh
	// sets it by this name, also when it builds another commit.
	Version    string
	registered []Workload
)

// Register records a workload for [Registered].
func Register(w Workload) { registered = append(registered, w) }

// Linked reports whether this program was built with a user's package.
func Linked() bool { return Version != "" }

// Registered returns the workload, or an error unless exactly one valid workload was registered.
func Registered() (Workload, error) {
	if n := len(registered); n != 1 {
		return Workload{}, fmt.Errorf("the package registers %d workloads, want one call of workload.Register in an init function", n)
	}
	w := registered[0]
	switch {
	case !regexp.MustCompile(`^[\pL\pN._-]{1,40}$`).MatchString(w.Name):
		return w, fmt.Errorf("workload name %s, want 1 to 40 letters, digits, dots, dashes and underscores", brief.Quote(w.Name))
	case w.New == nil:
		return w, fmt.Errorf("workload %s: New is nil, want a constructor of the state machine", w.Name)
	case w.Commands == nil:
		return w, fmt.Errorf("workload %s: Commands is nil, want a source of commands", w.Name)
	}
	return w, nil
}

// Open returns a new state machine with its files in dir.
func (w Workload) Open(dir string) (sm contract.StateMachine, err error) {
	err = Call(w.Name, "New", func() (err error) {
		if sm, err = w.New(dir); sm == nil && err == nil {
			return errors.New("returned nil, want a state machine")
		}
		return err
	})
	return sm, err
}

// Call runs the user's code. It returns an error or a panic as one line with the names of the
// workload and the function, since only the last line of a node's process reaches the user.
func Call(workload, function string, run func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("workload %s: panic in %s at %s: %v", workload, function, panicSite(), p)
		}
	}()
	if err := run(); err != nil {
		return fmt.Errorf("workload %s: %s: %w", workload, function, err)
	}
	return nil
}

// panicSite returns the file and line of the panic that its caller has recovered.
func panicSite() string {
	var stack [16]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(3, stack[:])])
	for {
		f, more := frames.Next()
		inRuntime := strings.HasPrefix(f.Function, "runtime.") || strings.HasPrefix(f.Function, "internal/")
		if !inRuntime || !more {
			return fmt.Sprintf("%s:%d", f.File[strings.LastIndex(f.File, "/")+1:], f.Line)
		}
	}
}
