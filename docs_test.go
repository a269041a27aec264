package millrace

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pages returns the paths of the repository's Markdown files.
func pages(t *testing.T) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || slices.Contains(notOurs, d.Name())):
			return fs.SkipDir
		case strings.HasSuffix(path, ".md"):
			paths = append(paths, filepath.ToSlash(path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// notOurs names the directories that hold test data, or the output of builds and benchmark runs.
var notOurs = []string{"testdata", "vendor", "target", "results"}

var (
	markdownLink = regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	codeBlock    = regexp.MustCompile("(?s)```.*?```")
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)
	codeSource   = regexp.MustCompile(`^\s*<!-- code: (\S+) -->$`)
)

// anchors returns the anchors that GitHub gives to the headings of a page.
func anchors(page string) (all []string) {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		name := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := name
		for n := 1; slices.Contains(all, anchor); n++ {
			anchor = fmt.Sprint(name, "-", n)
		}
		all = append(all, anchor)
	}
	return all
}

func TestPagesHaveNoConflictMarkers(t *testing.T) {
	t.Parallel()
	for _, file := range pages(t) {
		if text := readText(t, file); strings.Contains(text, "\n<<<<<<< ") || strings.Contains(text, "\n>>>>>>> ") {
			t.Errorf("%s has an unresolved merge conflict", file)
		}
	}
}

// TestLinks: relative links in the Markdown files point to existing files and headings.
func TestLinks(t *testing.T) {
	t.Parallel()
	links := 0
	for _, file := range pages(t) {
		for _, m := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(readText(t, file), ""), -1) {
			links++
			target, anchor := file, m[2]
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(file), m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: link to %s: %v", file, m[1], err)
			} else if anchor != "" && !slices.Contains(anchors(readText(t, target)), anchor) {
				t.Errorf("%s: %s has no heading with the anchor #%s", file, target, anchor)
			}
		}
	}
	if links < 100 {
		t.Errorf("found only %d links; the pattern no longer matches them", links)
	}
}

// unindent joins lines without the indentation that all of them share.
func unindent(lines []string) string {
	var indents []string
	for _, line := range lines {
		if text := strings.TrimLeft(line, " \t"); text != "" {
			indents = append(indents, line[:len(line)-len(text)])
		}
	}
	if len(indents) == 0 {
		return ""
	}
	shared := slices.MinFunc(indents, func(a, b string) int { return len(a) - len(b) })
	var joined strings.Builder
	for _, line := range lines {
		joined.WriteString(strings.TrimPrefix(line, shared) + "\n")
	}
	return joined.String()
}

// isExcerpt reports whether source has the lines of a block, apart from uniform indentation.
func isExcerpt(block []string, source string) bool {
	want, lines := unindent(block), strings.Split(source, "\n")
	for i := 0; want != "" && i+len(block) <= len(lines); i++ {
		if unindent(lines[i:i+len(block)]) == want {
			return true
		}
	}
	return false
}

// checkCode returns what is wrong with the Go blocks of a page. Those in docs/ must name their
// source.
func checkCode(path, page string, read func(string) ([]byte, error)) (problems []string) {
	lines := strings.Split(page, "\n")
	isFence := func(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "```") }
	opensGo := func(i int) bool { return i < len(lines) && strings.TrimSpace(lines[i]) == "```go" }
	for i, line := range lines {
		report := func(format string, args ...any) {
			problems = append(problems, fmt.Sprintf("%s:%d: %s", path, i+1, fmt.Sprintf(format, args...)))
		}
		named := i > 0 && codeSource.MatchString(lines[i-1])
		if opensGo(i) && !named && strings.HasPrefix(path, "docs/") {
			report("a Go block needs the line <!-- code: path/from/root.go --> above it")
		}
		m := codeSource.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		if !opensGo(i + 1) {
			report("no Go block follows")
			continue
		}
		block := lines[i+2:]
		end := slices.IndexFunc(block, isFence)
		switch source, err := read(m[1]); {
		case err != nil:
			report("%v", err)
		case !strings.HasSuffix(m[1], ".go") || strings.Contains(m[1], "testdata/"):
			report("%s is not compiled", m[1])
		case end < 0 || !isExcerpt(block[:end], string(source)):
			report("the block is no excerpt of %s; copy it from there", m[1])
		}
	}
	return problems
}

// TestCodeInPages: the Go code in the Markdown files is code that is compiled.
func TestCodeInPages(t *testing.T) {
	for _, file := range pages(t) {
		for _, problem := range checkCode(file, readText(t, file), os.ReadFile) {
			t.Error(problem)
		}
	}
}

// TestCheckCode shows that the check can fail.
func TestCheckCode(t *testing.T) {
	read := func(string) ([]byte, error) { return []byte("func f() {\n\tif a {\n\n\t\tb()\n\t}\n}\n"), nil }
	const named = "<!-- code: f.go -->\n"
	for page, want := range map[string]int{
		named + "```go\nif a {\n\n\tb()\n}\n```":                  0,
		"  " + named + "  ```go\n  if a {\n\n  \tb()\n  }\n  ```": 0,
		named + "```go\nif a {\n\nb()\n}\n```":                    1,
		named + "```go\nif a\n```":                                1,
		named + "```go\n```":                                      1,
		named + "```go\nb()":                                      1,
		named + "text":                                            1,
		"```go\nb()\n```":                                         1,
		"<!-- code: testdata/f.go -->\n```go\nb()\n```":           1,
	} {
		if got := checkCode("docs/page.md", page, read); len(got) != want {
			t.Errorf("%q has the problems %q, want %d", page, got, want)
		}
	}
}
