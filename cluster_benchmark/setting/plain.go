package setting

import (
	"strings"
	"unicode"
)

// PlainRune replaces a control code, except a line end or a tab, and a character that XML forbids.
// Names and errors may come from somebody else's files, and must not control a terminal or break a
// picture.
func PlainRune(r rune) rune {
	if (unicode.IsControl(r) && r != '\n' && r != '\t') || r == 0xfffe || r == 0xffff {
		return unicode.ReplacementChar
	}
	return r
}

// Plain applies [PlainRune] to a text. The result is valid UTF-8.
func Plain(text string) string { return strings.Map(PlainRune, text) }

// PlainLine is [Plain] for a text that must stay on one line.
func PlainLine(text string) string { return Plain(lineBreaks.Replace(text)) }

var lineBreaks = strings.NewReplacer("\n", " ", "\r", " ", "\t", " ")
