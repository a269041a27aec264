package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// constant returns the text of a string literal, or of several that are added.
func constant(e ast.Expr) (text string, ok bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			text, err := strconv.Unquote(e.Value)
			return text, err == nil
		}
	case *ast.BinaryExpr:
		left, ok := constant(e.X)
		right, also := constant(e.Y)
		return left + right, ok && also
	}
	return "", false
}

// errorMessages returns the constant messages that a function logs at level error: those in the
// calls, and those that are assigned to a variable which such a call logs, or assigned or returned
// together with the level.
func errorMessages(f *ast.FuncDecl) (messages []string) {
	add := func(e ast.Expr) {
		if text, ok := constant(e); ok {
			messages = append(messages, text)
		}
	}
	isLevel := func(e ast.Expr) bool {
		s, ok := e.(*ast.SelectorExpr)
		return ok && s.Sel.Name == "LevelError"
	}
	variables := map[string]bool{}
	ast.Inspect(f, func(n ast.Node) bool {
		if result, ok := n.(*ast.ReturnStmt); ok && slices.ContainsFunc(result.Results, isLevel) {
			for _, e := range result.Results {
				add(e)
			}
		}
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		method, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || len(call.Args) < keysBehind[method.Sel.Name] || method.Sel.Name != "Error" && !slices.ContainsFunc(call.Args, isLevel) {
			return true
		}
		if before := keysBehind[method.Sel.Name]; before > 0 {
			message := call.Args[before-1]
			add(message)
			if variable, ok := message.(*ast.Ident); ok {
				variables[variable.Name] = true
			}
		}
		return true
	})
	ast.Inspect(f, func(n ast.Node) bool {
		if assign, ok := n.(*ast.AssignStmt); ok && len(assign.Lhs) == len(assign.Rhs) {
			for i, to := range assign.Lhs {
				if variable, ok := to.(*ast.Ident); ok && variables[variable.Name] || slices.ContainsFunc(assign.Rhs, isLevel) {
					add(assign.Rhs[i])
				}
			}
		}
		return true
	})
	return messages
}

// listedMessages finds a row of the table of messages.
var listedMessages = regexp.MustCompile("(?m)^\\| `(.+?)` \\|")

// remedy matches a clause that tells the operator what to do. It begins with one of these verbs,
// possibly after a condition.
var remedy = regexp.MustCompile(`[:;] (if [^,]+, )?(check|compare|correct|decide|delete|free|give|move|open|raise|replace|report|restart|see|stop|upgrade|use) `)

// checkErrorMessages: each constant message that the folders log at level error says what to do, or
// has a row on the page. A row names a whole message, or its part before a colon or semicolon, and
// the page has no other rows.
func checkErrorMessages(t *tree, page string, folders ...string) []string {
	var problems []string
	listed, used := map[string]bool{}, map[string]bool{}
	for _, row := range listedMessages.FindAllStringSubmatch(page, -1) {
		listed[row[1]] = true
	}
	t.code(func(s source, n ast.Node) {
		f, ok := n.(*ast.FuncDecl)
		if !ok || !s.below(folders...) || s.below("engine/storagetest") {
			return
		}
		for _, message := range errorMessages(f) {
			beginning := message
			if end := strings.IndexAny(message, ":;"); end >= 0 && !listed[message] {
				beginning = message[:end]
			}
			if !listed[beginning] && !remedy.MatchString(message) {
				problems = append(problems, fmt.Sprintf("%s: logs %q at level error; say in the message what an operator does about it", t.at(f), message))
			}
			used[beginning] = true
		}
	})
	for message := range listed {
		if !used[message] {
			problems = append(problems, fmt.Sprintf("docs/operations.md: nothing logs %q at level error; remove the row, or correct it", message))
		}
	}
	slices.Sort(problems)
	return problems
}

// operationsSection returns the text below a heading of docs/operations.md.
func operationsSection(t *testing.T, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(readText(t, "docs/operations.md"), "\n### "+heading+"\n")
	if !found {
		t.Fatalf("docs/operations.md has no section %q", heading)
	}
	text, _, _ = strings.Cut(text, "\n#")
	return text
}

// TestListedWarningsExist: each phrase in the table of warnings is part of a string in the code.
func TestListedWarningsExist(t *testing.T) {
	var texts []string
	module(t).code(func(s source, n ast.Node) {
		if e, ok := n.(ast.Expr); ok {
			if text, ok := constant(e); ok && s.below("internal", "wal", "netio", "engine") {
				texts = append(texts, text)
			}
		}
	})
	all := strings.Join(texts, "\n")
	rows := listedMessages.FindAllStringSubmatch(operationsSection(t, "Warnings"), -1)
	if len(rows) == 0 {
		t.Fatal("docs/operations.md lists no warnings")
	}
	for _, row := range rows {
		for phrase := range strings.SplitSeq(row[1], "`, `") {
			if !strings.Contains(all, phrase) {
				t.Errorf("docs/operations.md: no message contains %q; remove it, or correct it", phrase)
			}
		}
	}
}

func TestErrorMessagesAreExplained(t *testing.T) {
	table := operationsSection(t, "Log lines at level error")
	report(t, checkErrorMessages(module(t), table, "codec", "internal", "pipeline", "wal", "netio", "engine"))
}

// namedSection finds a reference to the manual in a message.
var namedSection = regexp.MustCompile(`[Ss]ee "([^"]+)" in (docs/\w+\.md)`)

// TestMessagesNameRealSections: the sections to which messages send an operator exist.
func TestMessagesNameRealSections(t *testing.T) {
	h, found := module(t), 0
	h.code(func(s source, n ast.Node) {
		literal, ok := n.(*ast.BasicLit)
		if !ok {
			return
		}
		text, _ := constant(literal)
		for _, m := range namedSection.FindAllStringSubmatch(text, -1) {
			found++
			if heading, page := m[1], m[2]; !strings.Contains(readText(t, page), "# "+heading+"\n") {
				t.Errorf("%s: %s has no section %q", h.at(n), page, heading)
			}
		}
	})
	if found < 10 {
		t.Errorf("found only %d references; the pattern no longer matches them", found)
	}
}

// metricNames finds the names of metrics.
var metricNames = regexp.MustCompile(`\bmillrace_[a-z_]+`)

// TestOperationsNamesMetrics: the metrics that the operator's pages name exist.
func TestOperationsNamesMetrics(t *testing.T) {
	known := readText(t, "engine/metrics/testdata/names.txt")
	for _, page := range []string{"operations", "backup", "groups", "deployment", "security", "overload", "compatibility"} {
		for _, name := range metricNames.FindAllString(readText(t, "docs/"+page+".md"), -1) {
			if !strings.Contains("\n"+known, "\n"+strings.TrimSuffix(name, "_bucket")+" ") {
				t.Errorf("docs/%s.md: there is no metric %s", page, name)
			}
		}
	}
}

func TestSelfErrorMessages(t *testing.T) {
	const page = "| `it broke` | why | what to do |\n"
	calls := func(name, calls string, want ...string) selfTest {
		return one(name, "x/a.go", "package x\nfunc f() {\n"+calls+"\n}\n", want...)
	}
	runSelfTests(t, func(h *tree) []string { return checkErrorMessages(h, page, "x") },
		calls("listed", `log.Error("it broke", "peer", 1); log.Info("fine")`),
		calls("in two parts", `log.Error("it "+"broke")`),
		calls("not logged", `log.Warn("it broke")`, `nothing logs "it broke"`),
		calls("not listed", `log.Error("it broke"); log.Error("it burns")`, `logs "it burns"`),
		calls("listed by its beginning", `log.Error("it broke: nothing works")`),
		calls("only begins alike", `log.Error("it broke"); log.Error("it broke again")`, `logs "it broke again"`),
		calls("with a remedy", `log.Error("it broke"); log.Error("it burns: stop it"); log.Error("it smokes; if that recurs, check it")`),
		calls("with a mere cause", `log.Error("it broke"); log.Error("it burns: it stops now")`, `logs "it burns: it stops now"`),
		calls("by level", `r.report(slog.LevelError, "key", "it broke"); log.Log(ctx, slog.LevelError, "it burns")`, `logs "it burns"`),
		calls("by a variable", `words := "it broke"; if x { words = "it burns" }; log.Error(words)`, `logs "it burns"`),
		calls("with its level", `level, words := slog.LevelWarn, "fine"; if x { level, words = slog.LevelError, "it broke" }; log.Log(ctx, level, words)`),
	)
}
