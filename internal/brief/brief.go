package brief

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits in bytes. A value is cut at its end, a text in the middle, because its reason is often at
// the end.
const (
	valueMax = 100
	pathMax  = 250
	textMax  = 1000
)

// Quote returns a text in quotes. Above 100 bytes it returns the beginning and the length.
func Quote(text string) string {
	if len(text) <= valueMax {
		return strconv.Quote(text)
	}
	return fmt.Sprintf("%q... (%d bytes)", head(text, valueMax), len(text))
}

// Path returns a path in quotes. Above 250 bytes it omits the middle, so that the file's name
// remains.
func Path(path string) string {
	if len(path) <= pathMax {
		return strconv.Quote(path)
	}
	return fmt.Sprintf("%q...%q (%d bytes)", head(path, pathMax/2), tail(path, pathMax/2), len(path))
}

// Value returns the %v form of a value if that is a printable line of at most 100 bytes, else the
// same as [Quote].
func Value(v any) string {
	text, ok := v.(string)
	if !ok {
		text = fmt.Sprint(v)
	}
	if text == "" || len(text) > valueMax || !readable(text) {
		return Quote(text)
	}
	return text
}

// Line returns a text on one line, with control codes escaped. It doesn't shorten it.
func Line(text string) string {
	if readable(text) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// Text returns a text with control codes escaped. Above 1000 bytes it returns the beginning and the
// end.
func Text(text string) string {
	if len(text) > textMax {
		text = head(text, textMax/2) + "..." + tail(text, textMax/2)
	}
	if readable(text) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) || r == '\n' {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}

// Error returns err with its text as changed by [Text], still wrapping err. If the text doesn't
// change, it returns err itself.
func Error(err error) error {
	if err == nil {
		return nil
	}
	if words := err.Error(); Text(words) == words {
		return err
	}
	return &shortened{err}
}

type shortened struct{ error }

func (e *shortened) Error() string { return Text(e.error.Error()) }
func (e *shortened) Unwrap() error { return e.error }

// readable reports whether a text is printable as it is.
func readable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

// head and tail return at most that many bytes of a text, without splitting a character.
func head(text string, bytes int) string {
	for bytes > 0 && !utf8.RuneStart(text[bytes]) {
		bytes--
	}
	return text[:bytes]
}

func tail(text string, bytes int) string {
	from := len(text) - bytes
	for from < len(text) && !utf8.RuneStart(text[from]) {
		from++
	}
	return text[from:]
}

// AsInJSON returns a text as it comes back from JSON, with U+FFFD for each byte that is not UTF-8.
func AsInJSON(text string) string { return string([]rune(text)) }

// Member returns a node's name, with the group unless that is 0. Callers pass 0 unless the node is
// in several groups.
func Member[Node, Group ~uint64](node Node, group Group) string {
	if group == 0 {
		return fmt.Sprintf("node %d", node)
	}
	return fmt.Sprintf("node %d (group %d)", node, group)
}
