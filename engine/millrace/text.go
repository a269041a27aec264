package main

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// oneLine makes a text from a user, a file or a server safe to print on one line. It escapes
// control codes and bytes that are not UTF-8, and changes nothing else, so it may be applied twice.
func oneLine(text string) string {
	if isPlain(text) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, n := utf8.DecodeRuneInString(text)
		if isControl(r) || (r == utf8.RuneError && n == 1) {
			b.WriteString(strings.Trim(strconv.QuoteToASCII(text[:n]), `"`))
		} else {
			b.WriteString(text[:n])
		}
		text = text[n:]
	}
	return b.String()
}

// warnf prints a warning on one line.
func warnf(w io.Writer, format string, args ...any) {
	fmt.Fprintln(w, "millrace: warning:", oneLine(fmt.Sprintf(format, args...)))
}

// printJSON writes a value on a line. It escapes the control codes that encoding/json leaves, such
// as U+009B, which a terminal takes for the start of a command.
func printJSON(w io.Writer, v any) error {
	var encoded, line bytes.Buffer
	out := json.NewEncoder(&encoded)
	out.SetEscapeHTML(false)
	if err := out.Encode(v); err != nil {
		return err
	}
	if isPlain(bytes.TrimSuffix(encoded.Bytes(), []byte("\n"))) {
		_, err := encoded.WriteTo(w)
		return err
	}
	for _, r := range encoded.String() {
		if r == '\n' || !isControl(r) {
			line.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&line, `\u%04x`, unit)
		}
	}
	_, err := line.WriteTo(w)
	return err
}

// appendReadable appends text as it is, except for control codes, which are escaped. Anything else
// becomes hex digits.
func appendReadable(to, data []byte) []byte {
	if isPlain(data) {
		return append(to, data...)
	}
	if !utf8.Valid(data) {
		return hex.AppendEncode(append(to, "hex:"...), data)
	}
	for _, r := range string(data) {
		switch {
		case r == '\n':
			to = append(to, `\n`...)
		case r == '\t':
			to = append(to, `\t`...)
		case !isControl(r):
			to = utf8.AppendRune(to, r)
		case r < 0x10000:
			to = hex.AppendEncode(append(to, `\u`...), []byte{byte(r >> 8), byte(r)})
		default:
			to = fmt.Appendf(to, `\U%08x`, r)
		}
	}
	return to
}

// isPlain reports whether a text is all printable ASCII, as most are. That is quicker to find out
// than [isControl].
func isPlain[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}

// isControl reports whether a terminal may not show a character as text. The joiners are part of
// words and emoji.
func isControl(r rune) bool { return !unicode.IsGraphic(r) && r != '\u200c' && r != '\u200d' }
