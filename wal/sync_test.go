package wal

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// sites returns the callers that requested a sync, innermost first.
func sites() (found []string) {
	pc := make([]uintptr, 32)
	frames := runtime.CallersFrames(pc[:runtime.Callers(2, pc)])
	for {
		f, more := frames.Next()
		name := f.Function[strings.LastIndex(f.Function, "/")+1:]
		below := strings.HasSuffix(f.File, "/retryfs.go") || (strings.HasPrefix(name, "vfs.") && !strings.HasPrefix(name, "vfs.MkdirAll"))
		if !strings.HasSuffix(f.File, "_test.go") && !below {
			found = append(found, fmt.Sprintf("%s:%d", f.File[strings.LastIndex(f.File, "/")+1:], f.Line))
		}
		if !more {
			return found
		}
	}
}

// within reports whether a function of this package is on the call stack, for example "fill" or
// "(*spares).step".
func within(function string) bool {
	pc := make([]uintptr, 32)
	frames := runtime.CallersFrames(pc[:runtime.Callers(2, pc)])
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.HasSuffix(f.Function, "/wal."+function) {
			return true
		}
	}
	return false
}

// preparing reports whether a spare file is being prepared, which is allowed to fail.
func preparing() bool { return within("(*spares).step") || within("(*spares).renew") }

// syncSites returns all calls of this package that sync a file or directory, except those of the
// tidwall backend.
func syncSites(t *testing.T) map[string]int {
	t.Helper()
	sites := map[string]int{}
	fset := token.NewFileSet()
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(names, filepath.Join("vfs", "vfs.go")) {
		if strings.HasSuffix(name, "_test.go") || name == "tidwall.go" {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if s, ok := call.Fun.(*ast.SelectorExpr); ok && (s.Sel.Name == "Sync" || s.Sel.Name == "SyncDir") {
				sites[fmt.Sprintf("%s:%d", filepath.Base(name), fset.Position(s.Sel.Pos()).Line)] = 0
			}
			return true
		})
	}
	return sites
}

// needed counts, for each call and kind of file, how often its sync was ignored and whether a power
// failure then lost data.
type needed struct {
	noticed map[string]bool
	ignored map[string]int
	reached map[string]bool // calls in the code
}

func label(name string) string {
	if preparing() {
		return "spare"
	}
	name = filepath.ToSlash(strings.TrimSuffix(name, tempSuffix))
	switch {
	case strings.HasSuffix(name, brokenSuffix):
		return "broken"
	case strings.Contains(name, "/wal/"):
		return "segment"
	case strings.HasSuffix(name, "disk/deep/node"):
		return "dir"
	}
	return name[strings.LastIndex(name, "/")+1:]
}

// life ignores the nth sync of a run, and cuts the power before each later operation and at the
// end. It reports whether there was an nth sync.
func (d *needed) life(w *world, n int, run func() error) (reached bool) {
	count, where := 0, ""
	check := func() {
		for seed := range uint64(5) {
			c := vfstest.RandomCrash(seed + uint64(count))
			if seed == 0 {
				c = vfstest.LoseAll()
			}
			if !d.noticed[where] && w.survives(w.mem.Crash(c)) != nil {
				d.noticed[where] = true
			}
		}
	}
	w.fault.Before(func(o vfstest.Op, name string) {
		if where != "" && changes(o) {
			check()
		}
		if o != vfstest.OpSync && o != vfstest.OpSyncDir {
			return
		}
		if count++; count == n {
			found := sites()
			for _, at := range found {
				d.reached[at] = true
			}
			where = found[0] + " " + label(name)
			if d.ignored[where]++; d.noticed[where] || spared(where) {
				panic(errKilled) // more cuts would show nothing new
			}
		}
	})
	for _, op := range []vfstest.Op{vfstest.OpSync, vfstest.OpSyncDir} {
		w.fault.InjectIf(op, func() bool { return count == n }, vfstest.Ignore, nil)
	}
	defer func() {
		if r := recover(); r == errKilled {
			reached = true
		} else if r != nil {
			panic(r)
		}
	}()
	err := run()
	w.fault.Before(nil)
	if where != "" && err == nil {
		check()
	}
	return where != ""
}

// spared reports whether a sync only improves performance: the first commit of a segment then does
// not have to sync preallocated data.
func spared(where string) bool { return strings.HasSuffix(where, " spare") }

// secondLives ignores each sync of Open after a run that was killed, or lost power before its nth
// operation. It returns false if there was no nth operation.
func (d *needed) secondLives(t *testing.T, n int) bool {
	for sync := 1; ; sync++ {
		w := newWorld()
		if n%2 == 0 {
			w.cfg.Backend = BackendTidwall
		}
		killed, err := w.until(n, func() error { return w.script(4) })
		if err != nil {
			t.Fatal(err)
		}
		if !killed {
			return false
		}
		for seed := range uint64(8) {
			torn := w.on(w.mem.Crash(tearing(uint64(n)*8 + seed)))
			d.life(torn, sync, torn.short)
		}
		if again := w.on(w.mem); !d.life(again, sync, again.short) {
			return true
		}
	}
}

// afterHalfAWrite does the same after a run whose nth write was incomplete and not synced.
func (d *needed) afterHalfAWrite(n int, b Backend) bool {
	for sync := 1; ; sync++ {
		w := newWorld()
		w.cfg.Backend = b
		w.fault.Inject(vfstest.OpWrite, n, vfstest.Short, syscall.ENOSPC)
		if w.script(4) == nil {
			return false
		}
		w.mem.Kill()
		if again := w.on(w.mem); !d.life(again, sync, again.short) {
			return true
		}
	}
}

// Each sync is necessary: if it is ignored, some power failure breaks a guarantee. This is checked
// separately for each kind of file that a call syncs.
func TestEverySyncIsNeeded(t *testing.T) {
	t.Parallel()
	testenv.OnlyLong(t, "it ignores each sync of many runs in turn, and a sample would prove nothing")
	d := &needed{map[string]bool{}, map[string]int{}, map[string]bool{}}
	for n := 1; ; n++ {
		if w := newWorld(); !d.life(w, n, func() error { return w.script(5) }) {
			break
		}
	}
	for n := 1; d.secondLives(t, n); n++ {
	}
	for _, b := range []Backend{BackendDirect, BackendTidwall} {
		for n := 1; d.afterHalfAWrite(n, b); n++ {
		}
	}
	inCode := syncSites(t)
	for _, where := range slices.Sorted(maps.Keys(d.ignored)) {
		t.Logf("%-40s ignored %4d times, noticed: %v", where, d.ignored[where], d.noticed[where])
		if !spared(where) && !d.noticed[where] {
			t.Errorf("%s: the sync was ignored %d times and nothing was lost: it is not needed, or the checker is blind", where, d.ignored[where])
		}
		at, _, _ := strings.Cut(where, " ")
		if _, ok := inCode[at]; !ok {
			t.Errorf("%s is not a sync that the code shows", at)
		}
	}
	for at := range inCode {
		if !d.reached[at] {
			t.Errorf("%s: sync was never reached", at)
		}
	}
}
