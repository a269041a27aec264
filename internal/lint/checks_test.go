package lint

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/token"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const modulePath = "github.com/millrace/millrace"

// imports returns the import paths of a file.
func imports(f *ast.File) []string {
	var out []string
	for _, i := range f.Imports {
		p, _ := strconv.Unquote(i.Path.Value) // valid, since the parser accepted it
		out = append(out, p)
	}
	return out
}

// inside returns the folder of an import path in this module.
func inside(importPath string) (string, bool) {
	if importPath == modulePath {
		return ".", true
	}
	return strings.CutPrefix(importPath, modulePath+"/")
}

// matches reports whether a pattern, "x" or "x/...", covers the folder.
func matches(pattern, folder string) bool {
	if base, ok := strings.CutSuffix(pattern, "/..."); ok {
		return folder == base || strings.HasPrefix(folder, base+"/")
	}
	return folder == pattern
}

// narrower reports whether pattern a covers less than b, if both cover the same folder.
func narrower(a, b string) bool {
	if !strings.HasSuffix(a, "/...") {
		return true
	}
	return b == "" || (strings.HasSuffix(b, "/...") && len(a) > len(b))
}

// checkImports: imports only go down, also in tests, so that each package can be understood with
// those below it.
func checkImports(t *tree, allowed map[string][]string) []string {
	var problems []string
	for _, s := range t.files {
		rule := ""
		for pattern := range allowed {
			if matches(pattern, s.folder()) && narrower(pattern, rule) {
				rule = pattern
			}
		}
		if rule == "" {
			problems = append(problems, fmt.Sprintf("%s: folder %s is in no subtree of mayImport; add one, or move the file", s.path, s.folder()))
			continue
		}
		for _, p := range imports(s.file) {
			target, ok := inside(p)
			if !ok || target == "internal/fate" || (s.test() && (target == s.folder() || target == "internal/testenv")) {
				continue
			}
			allows := func(pattern string) bool { return matches(pattern, target) }
			forbids := func(pattern string) bool { return pattern[0] == '!' && allows(pattern[1:]) }
			if !slices.ContainsFunc(allowed[rule], allows) || slices.ContainsFunc(allowed[rule], forbids) {
				problems = append(problems, fmt.Sprintf("%s: imports %s, but %s may import only %v; imports go down", s.path, target, rule, allowed[rule]))
			}
		}
	}
	return problems
}

// selector returns the import path and the name of a qualified identifier such as time.Now.
func selector(f *ast.File, n ast.Node) (importPath, name string, ok bool) {
	sel, ok := n.(*ast.SelectorExpr)
	if !ok {
		return "", "", false
	}
	id, ok := sel.X.(*ast.Ident)
	if !ok {
		return "", "", false
	}
	for _, i := range f.Imports {
		p, _ := strconv.Unquote(i.Path.Value)
		local := path.Base(p)
		if local == "v2" {
			local = path.Base(path.Dir(p))
		}
		if i.Name != nil {
			local = i.Name.Name
		}
		if local == id.Name {
			return p, sel.Sel.Name, true
		}
	}
	return "", "", false
}

// checkPurity: the code is a function of its inputs, without clock, goroutine, channel, lock, I/O,
// log or global randomness. pureImports and pureNames list what it may use.
func checkPurity(t *tree, s source) []string {
	var problems []string
	problem := func(n ast.Node, format string, args ...any) {
		problems = append(problems, fmt.Sprintf("%s: %s, but is in pureLayer; pass it in as an argument, or leave it to the caller",
			t.at(n), fmt.Sprintf(format, args...)))
	}
	var allowed []string
	for pattern, packages := range pureImports {
		if matches(pattern, s.folder()) {
			allowed = append(allowed, packages...)
		}
	}
	for n := range ast.Preorder(s.file) {
		importPath, name, _ := selector(s.file, n)
		names, limited := pureNames[importPath]
		if limited && !slices.Contains(names, name) {
			problem(n, "uses %s.%s", importPath, name)
		}
		switch n := n.(type) {
		case *ast.ImportSpec:
			p, _ := strconv.Unquote(n.Path.Value)
			_, ours := inside(p) // checkImports covers this module's packages
			if !ours && !slices.Contains(allowed, p) {
				problem(n, "imports %s", p)
			}
			if n.Name != nil && (n.Name.Name == "." || n.Name.Name == "_") {
				problem(n, "imports %s as %q", p, n.Name.Name)
			}
		case *ast.GoStmt:
			problem(n, "starts a goroutine")
		case *ast.SelectStmt, *ast.SendStmt, *ast.ChanType:
			problem(n, "uses a channel")
		case *ast.CallExpr:
			id, ok := n.Fun.(*ast.Ident)
			if ok && (id.Name == "print" || id.Name == "println") {
				problem(n, "prints")
			}
		}
	}
	return problems
}

// checkSteps: the code does not call the core's Step, the only Step with three arguments.
func checkSteps(t *tree, s source) []string {
	var problems []string
	for n := range ast.Preorder(s.file) {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) != 3 {
			continue
		}
		method, ok := call.Fun.(*ast.SelectorExpr)
		if ok && method.Sel.Name == "Step" {
			problems = append(problems, fmt.Sprintf("%s: calls the core's Step; leave that to the replica, and send it a message", t.at(n)))
		}
	}
	return problems
}

// checkMapOrder: the code does not depend on the order of a map, which Go randomizes. It never
// ranges over a map, and it sorts the iterators of package maps at once.
func checkMapOrder(t *tree, s source) []string {
	var problems []string
	sorted := map[ast.Node]bool{}
	for n := range ast.Preorder(s.file) {
		if isCall(s.file, n, "slices", "Sorted", "SortedFunc") {
			sorted[n.(*ast.CallExpr).Args[0]] = true
		}
		if isCall(s.file, n, "maps", "All", "Keys", "Values") && !sorted[n] {
			problems = append(problems, fmt.Sprintf("%s: iterates over a map, whose order differs from run to run; pass the iterator to slices.Sorted", t.at(n)))
		}
		loop, ok := n.(*ast.RangeStmt)
		if !ok {
			continue
		}
		typ := t.typeOf(s, loop.X)
		if typ == nil || typ == types.Typ[types.Invalid] {
			problems = append(problems, fmt.Sprintf("%s: the type of the loop's operand is unknown; write it so that this check can determine it", t.at(n)))
			continue
		}
		_, isMap := typ.Underlying().(*types.Map)
		if isMap {
			problems = append(problems, fmt.Sprintf("%s: loops over a map, whose order differs from run to run; keep a sorted slice", t.at(n)))
		}
	}
	return problems
}

// goroutineComment is the form of the comment above a statement that starts a goroutine.
var goroutineComment = regexp.MustCompile(`(?ms)^Goroutine: \S.*;\s+\S`)

// startsGoroutine reports whether n is a go statement, a call of a method named Go, as wait groups
// have, or a call of AfterFunc.
func startsGoroutine(f *ast.File, n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		callsGo := ok && method.Sel.Name == "Go" && len(n.Args) == 1
		return callsGo || isCall(f, n, "time", "AfterFunc") || isCall(f, n, "context", "AfterFunc")
	}
	return false
}

// checkGoStatements: a comment directly above each start of a goroutine says what it is for and
// what ends it.
func checkGoStatements(t *tree) []string {
	var problems []string
	line := func(p token.Pos) int { return t.fset.Position(p).Line }
	t.code(func(s source, n ast.Node) {
		if !startsGoroutine(s.file, n) {
			return
		}
		explained := slices.ContainsFunc(s.file.Comments, func(c *ast.CommentGroup) bool {
			return line(c.End()) == line(n.Pos())-1 && goroutineComment.MatchString(c.Text())
		})
		if !explained {
			problems = append(problems, fmt.Sprintf(`%s: starts a goroutine; write "// Goroutine: <purpose>; <what ends it>." directly above`, t.at(n)))
		}
	})
	return problems
}

// checkAudience: a package that programs can import is either meant for them, or says in the first
// sentence of its documentation that it is not.
func checkAudience(t *tree, forPrograms []string) []string {
	warns := map[string]bool{} // by folder
	for _, s := range t.files {
		importable := !s.test() && s.file.Name.Name != "main" && !slices.Contains(strings.Split(s.folder(), "/"), "internal")
		if importable && !slices.Contains(forPrograms, s.folder()) {
			first := new(doc.Package).Synopsis(s.file.Doc.Text())
			warns[s.folder()] = warns[s.folder()] || strings.Contains(first, "not for programs")
		}
	}
	var problems []string
	for _, folder := range slices.Sorted(maps.Keys(warns)) {
		if !warns[folder] {
			problems = append(problems, fmt.Sprintf(`%s: programs can import it; move it below internal, add it to forPrograms, or write "not for programs" in its first sentence`, folder))
		}
	}
	return problems
}

// unused reports unnecessary entries in a list of exceptions.
func unused(allowed map[string]string, used map[string]bool, list, why string) []string {
	var problems []string
	for _, p := range slices.Sorted(maps.Keys(allowed)) {
		if !used[p] {
			problems = append(problems, fmt.Sprintf("%s: %s; remove it from %s", p, why, list))
		}
	}
	return problems
}

func isCall(f *ast.File, n ast.Node, importPath string, names ...string) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}
	p, name, ok := selector(f, call.Fun)
	return ok && p == importPath && slices.Contains(names, name)
}

// sleepsInSelect reports whether a select only waits: it has a timer after which nothing happens,
// and otherwise only a Done channel. A select that waits for an event, or fails after the time, is
// a timeout.
func sleepsInSelect(f *ast.File, s *ast.SelectStmt) bool {
	sleeps := false
	for _, c := range s.Body.List {
		clause := c.(*ast.CommClause)
		st, ok := clause.Comm.(*ast.ExprStmt)
		if !ok {
			return false
		}
		receive, ok := st.X.(*ast.UnaryExpr) // the only other form of a statement here
		if !ok {
			return false
		}
		if isCall(f, receive.X, "time", "After", "Tick") {
			sleeps = len(clause.Body) == 0 || len(s.Body.List) == 1
			continue
		}
		call, ok := receive.X.(*ast.CallExpr)
		if !ok {
			return false
		}
		if sel, ok := call.Fun.(*ast.SelectorExpr); !ok || sel.Sel.Name != "Done" {
			return false
		}
	}
	return sleeps
}

// inVirtualTime returns the functions that a file passes to synctest.Test or testbed.Virtually, and
// does not also call itself.
func inVirtualTime(f *ast.File) map[ast.Node]bool {
	functions := map[ast.Node]bool{}
	passed, called := map[string]bool{}, map[string]bool{}
	for n := range ast.Preorder(f) {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			continue
		}
		called[types.ExprString(call.Fun)] = true
		inTestbed := func(name string) bool { return isCall(f, n, modulePath+"/engine/internal/testbed", name) }
		if isCall(f, n, "testing/synctest", "Test") || inTestbed("Virtually") || inTestbed("RunVirtually") || inTestbed("Watched") {
			test := call.Args[len(call.Args)-1]
			functions[test] = true
			passed[types.ExprString(test)] = true
		}
	}
	for _, d := range f.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil {
			functions[fn] = passed[fn.Name.Name] && !called[fn.Name.Name]
		}
	}
	return functions
}

// checkSleeps: tests don't sleep. They wait for an event, or run in virtual time.
func checkSleeps(t *tree, allowed map[string]string) []string {
	var problems []string
	used, timeouts := map[string]bool{}, map[ast.Stmt]bool{}
	for _, s := range t.files {
		if !s.test() {
			continue
		}
		virtual := inVirtualTime(s.file)
		ast.Inspect(s.file, func(n ast.Node) bool {
			if virtual[n] {
				return false
			}
			if clause, ok := n.(*ast.CommClause); ok {
				timeouts[clause.Comm] = true // part of a select with several events
			}
			wait := isCall(s.file, n, "time", "Sleep")
			if st, ok := n.(*ast.SelectStmt); ok {
				wait = sleepsInSelect(s.file, st)
			}
			if st, ok := n.(*ast.ExprStmt); ok && !timeouts[st] {
				receive, ok := st.X.(*ast.UnaryExpr)
				wait = ok && receive.Op == token.ARROW && isCall(s.file, receive.X, "time", "After", "Tick")
			}
			if wait {
				used[s.path] = true
				if allowed[s.path] == "" {
					problems = append(problems, fmt.Sprintf("%s: a test sleeps; wait for an event, use testing/synctest, or, if another process gives no event, add the file to sleepFiles with the reason", t.at(n)))
				}
			}
			return true
		})
	}
	return append(problems, unused(allowed, used, "sleepFiles", "does not sleep")...)
}

// checkPanics: only bugs of this module panic, with a message that begins with "BUG: ".
func checkPanics(t *tree) []string {
	var problems []string
	t.code(func(s source, n ast.Node) {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return
		}
		if id, ok := call.Fun.(*ast.Ident); !ok || id.Name != "panic" || len(call.Args) != 1 {
			return
		}
		if p, name, _ := selector(s.file, call.Args[0]); p == "net/http" && name == "ErrAbortHandler" {
			return // the way to break off an answer
		}
		if text := leftmost(s.file, call.Args[0]); !strings.HasPrefix(text, "BUG: ") {
			problems = append(problems, fmt.Sprintf(`%s: a panic whose text does not start with "BUG: "; return an error, or say what went wrong in our own code`, t.at(n)))
		}
	})
	return problems
}

// leftmost returns the string literal at the beginning of a message.
func leftmost(f *ast.File, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		return leftmost(f, e.X)
	case *ast.CallExpr:
		if isCall(f, e, "fmt", "Sprintf", "Sprint", "Errorf") && len(e.Args) > 0 {
			return leftmost(f, e.Args[0])
		}
	}
	return ""
}

// mayFail lists the methods whose error may mean that data isn't durable.
var mayFail = []string{"Write", "WriteAt", "Writev", "WriteString", "Sync", "SyncDir", "Datasync", "Fdatasync", "Close", "Rename", "Remove", "Truncate"}

// checkIgnoredErrors: folder ignores no error of these methods, not even in defer. allowed lists
// exceptions as "path: call", with the reason.
func checkIgnoredErrors(t *tree, folder string, allowed map[string]string) []string {
	var problems []string
	used := map[string]bool{}
	t.code(func(s source, n ast.Node) {
		if !s.below(folder) {
			return
		}
		call, ok := dropped(n).(*ast.CallExpr)
		if !ok {
			return
		}
		sel, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || !slices.Contains(mayFail, sel.Sel.Name) {
			return
		}
		name := s.path + ": " + types.ExprString(sel)
		used[name] = true
		if allowed[name] == "" {
			problems = append(problems, fmt.Sprintf("%s: the error of %s is ignored; return it, or join it with the error at hand", t.at(n), types.ExprString(sel)))
		}
	})
	return append(problems, unused(allowed, used, "quietErrors", "its error is not ignored")...)
}

// dropped returns the expression whose last result, an error, a statement ignores.
func dropped(n ast.Node) ast.Expr {
	switch n := n.(type) {
	case *ast.ExprStmt:
		return n.X
	case *ast.DeferStmt:
		return n.Call
	case *ast.GoStmt:
		return n.Call
	case *ast.AssignStmt:
		if last, ok := n.Lhs[len(n.Lhs)-1].(*ast.Ident); ok && last.Name == "_" && len(n.Rhs) == 1 {
			return n.Rhs[0]
		}
	}
	return nil
}

// checkEnvironment: the folders don't read environment variables; settings come from Config.
func checkEnvironment(t *tree, folders ...string) []string {
	var problems []string
	t.code(func(s source, n ast.Node) {
		if s.below(folders...) && isCall(s.file, n, "os", "Getenv", "LookupEnv", "Environ", "ExpandEnv") {
			problems = append(problems, fmt.Sprintf("%s: reads the environment; make it a field of the package's Config", t.at(n)))
		}
	})
	return problems
}
