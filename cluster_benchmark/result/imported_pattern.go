package result

import (
	"regexp"
	"slices"
	"strings"
)

// searchedBytesMax bounds the part of a line that is searched for a heading, a comment or a summary.
const searchedBytesMax = 8 << 10

// searched returns that part of a line.
func searched(line string) string { return line[:min(len(line), searchedBytesMax)] }

// linePattern is a regular expression that is tried on every line of a file. Such a search covers
// only some megabytes per second, and a file may have 64 MiB of other output. So it is limited to
// the start of a line, and to lines that contain a word without which it can't match.
type linePattern struct {
	full        *regexp.Regexp
	words       []string
	ignoresCase bool
}

// newLinePattern compiles an expression. Each match must contain one of the words, which are in
// lower case if the expression begins with (?i).
func newLinePattern(expression, word string, otherWords ...string) *linePattern {
	return &linePattern{
		full:        regexp.MustCompile(expression),
		words:       append(otherWords, word),
		ignoresCase: strings.HasPrefix(expression, "(?i)"),
	}
}

func (p *linePattern) hasWord(text string) bool {
	if p.ignoresCase {
		text = strings.ToLower(text)
	}
	return slices.ContainsFunc(p.words, func(word string) bool { return strings.Contains(text, word) })
}

// find returns the match in a line and what the expression captures, or nil.
func (p *linePattern) find(line string) []string {
	if line = searched(line); !p.hasWord(line) {
		return nil
	}
	return p.full.FindStringSubmatch(line)
}

func (p *linePattern) matches(line string) bool { return p.find(line) != nil }
