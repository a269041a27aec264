package setting

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/millrace/millrace/internal/brief"
)

// YAMLBytesMax bounds a file of settings.
const YAMLBytesMax = 64 << 10

// Value is a value in a YAML file.
type Value struct {
	// Line is the line of its key.
	Line int
	file string
	node *yaml.Node
}

// version is the directive %YAML 1.2, which the parser would refuse although it reads that version.
var version = regexp.MustCompile(`(?m)^%YAML .*`)

// YAML parses a file with one mapping and calls set for each key and value, in order. Every error
// is a [FileError]; an error of set gets the key's line.
func YAML(file string, data []byte, set func(key string, v Value) error) error {
	if len(data) > YAMLBytesMax {
		return &FileError{File: file, Problem: (&SizeError{YAMLBytesMax}).Error() + ", want a file of settings"}
	}
	text, err := Text(file, data)
	if err != nil {
		return err
	}
	documents, err := parse(text)
	if err != nil {
		return syntaxError(file, text, err)
	}
	switch len(documents) {
	case 0:
		return &FileError{File: file, Problem: "nothing in it, want settings, as in \"nodes: 3\""}
	case 1:
		return valueOf(file, documents[0].Line, documents[0]).Each(set)
	}
	return &FileError{File: file, Line: documents[1].Line, Problem: fmt.Sprintf("%d YAML documents, want 1", len(documents))}
}

// parse returns the documents of a text that are not empty.
func parse(text []byte) (documents []*yaml.Node, err error) {
	readable := bytes.Map(func(r rune) rune { // which replaces what is not UTF-8, as in a comment
		breaksLine := r == '\u2028' || r == '\u2029' // for the parser, but not for editors
		if breaksLine || (unicode.IsControl(r) && r != '\t' && r != '\n') {
			return ' '
		}
		return r
	}, text)
	in := yaml.NewDecoder(bytes.NewReader(version.ReplaceAll(readable, nil)))
	for {
		var d yaml.Node
		if err := in.Decode(&d); err == io.EOF {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		if top := d.Content[0]; top.Tag != "!!null" {
			documents = append(documents, top)
		}
	}
}

// valueOf follows an alias.
func valueOf(file string, line int, n *yaml.Node) Value {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return Value{line, file, n}
}

// Each calls set for each key of a mapping, as [YAML] does.
func (v Value) Each(set func(key string, v Value) error) error {
	if v.node.Kind != yaml.MappingNode {
		return &FileError{File: v.file, Line: v.Line, Problem: v.String() + ", want a mapping, a line \"key: value\" for each"}
	}
	seen := map[string]int{}
	for i := 0; i < len(v.node.Content); i += 2 {
		key, at := v.node.Content[i].Value, v.node.Content[i].Line
		if first, ok := seen[key]; ok {
			return &FileError{File: v.file, Line: at, Problem: fmt.Sprintf("key %s again, first in line %d", brief.Quote(key), first)}
		}
		seen[key] = at
		err := set(key, valueOf(v.file, at, v.node.Content[i+1]))
		if placed := (*FileError)(nil); err != nil && !errors.As(err, &placed) {
			err = &FileError{File: v.file, Line: at, Problem: err.Error()}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// IsNull reports whether a key has no value.
func (v Value) IsNull() bool { return v.node.Tag == "!!null" }

// List returns the texts of a list of scalars; false for any other value.
func (v Value) List() (list []string, ok bool) {
	for _, n := range v.node.Content {
		text, ok := valueOf(v.file, v.Line, n).Text()
		if !ok {
			return nil, false
		}
		list = append(list, text)
	}
	return list, v.node.Kind == yaml.SequenceNode
}

// Text returns a scalar as it was written; false for any other value.
func (v Value) Text() (string, bool) {
	if v.node.Tag == "!!bool" {
		return strings.ToLower(v.node.Value), true
	}
	return v.node.Value, v.node.Kind == yaml.ScalarNode && !v.IsNull()
}

// Name returns a scalar that names something outside of the file. It returns an error for any other
// value, for invalid UTF-8, for typographic quotes, which YAML takes as part of the text, and for
// numbers with several spellings, such as 010 and 1.50: these need quotes.
func (v Value) Name() (string, error) {
	text, ok := v.Text()
	var read any
	switch {
	case !ok:
		return "", fmt.Errorf("%v, want a text", v)
	case strings.ContainsRune(text, utf8.RuneError):
		return "", fmt.Errorf("%v, want the file saved as UTF-8", v)
	case strings.ContainsAny(text, "“”„"):
		return "", fmt.Errorf("%v, want quotes as on a keyboard", v)
	case (v.node.Tag == "!!int" || v.node.Tag == "!!float") && (v.node.Decode(&read) != nil || fmt.Sprint(read) != text):
		return "", fmt.Errorf("%v, want it in quotes, since YAML reads the number %v", v, read)
	}
	return text, nil
}

// String returns a value as it was written, on one line.
func (v Value) String() string {
	if v.IsNull() {
		return "no value"
	}
	n := *v.node
	text := []byte(n.Value)
	if n.Anchor = ""; n.Kind != yaml.ScalarNode {
		text, _ = yaml.Marshal(&n) // what was parsed can be written
	}
	plainSpace := func(r rune) bool { return r == ' ' || r == '\t' || r == '\n' } // others must stay visible
	return brief.Value(strings.Join(strings.FieldsFunc(string(text), plainSpace), " "))
}

// gluedValue matches a key whose colon is not followed by a plain space, so that it is no key.
var gluedValue = regexp.MustCompile(`^\s*\w+:[^ \t]`)

// syntaxError returns the parser's message with the line at fault, in which quotes make tabs and
// unusual spaces visible.
func syntaxError(file string, text []byte, err error) error {
	bad, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return &FileError{File: file, Problem: "not YAML: " + brief.Text(err.Error())}
	}
	e := &FileError{File: file, Line: bad.Mark.Line, Problem: "not YAML: " + brief.Text(bad.Message)}
	lines := strings.Split(string(text), "\n")
	// The parser gives up in a later line if an earlier one leaves something open, such as a quote.
	if began := cmp.Or(bad.ContextMark.Line, e.Line-1); began > 0 && began <= len(lines) && !isMapping(lines[:began]) {
		e.Line = began
	}
	if e.Line > 0 && e.Line <= len(lines) {
		e.Problem += ", in " + brief.Quote(lines[e.Line-1])
		if gluedValue.MatchString(lines[e.Line-1]) {
			e.Problem += ", want a plain space after the colon"
		}
	}
	return e
}

func isMapping(lines []string) bool {
	documents, err := parse([]byte(strings.Join(lines, "\n")))
	return err == nil && !slices.ContainsFunc(documents, func(n *yaml.Node) bool { return n.Kind != yaml.MappingNode })
}

// ParseProfile parses a profile: a YAML mapping from settings to a value or, for a sweep, a list of
// values. Other settings have their defaults. A mapping under the key "also" adds the scenarios
// that result from changing these settings. One under "rows" has such a mapping for each name, and
// only those scenarios are measured. file is the name for errors, profile the name of the plan.
// Every error is a [FileError].
func ParseProfile(file, profile string, data []byte) (Plan, error) {
	p := Defaults()
	p.Profile = profile
	var known []string
	rules, lines := Rules(), map[string]int{}
	for _, r := range rules {
		known = append(known, r.Key())
	}
	var parts []part
	err := YAML(file, data, func(key string, v Value) (err error) {
		switch {
		case (key == alsoKey || key == rowsKey) && parts != nil:
			return fmt.Errorf("both %s and %s, want only one of them", alsoKey, rowsKey)
		case key == alsoKey:
			parts, err = parseAlso(v)
			return err
		case key == rowsKey:
			p.hasRows = true
			parts, err = parseRows(v)
			return err
		}
		i := slices.Index(known, key)
		if i < 0 {
			return fmt.Errorf("unknown key %s, known: %s, %s, %s", brief.Quote(key), strings.Join(known, ", "), alsoKey, rowsKey)
		}
		lines[rules[i].Name] = v.Line
		return rules[i].setValue(&p, v)
	})
	if err != nil {
		return Plan{}, err
	}
	// With rows, the common settings are never measured alone, and each row may complete them.
	if _, err := p.Scenarios(); err != nil && !p.hasRows {
		return Plan{}, InFile(file, lines, err)
	}
	p.parts = parts
	if err := p.checkParts(file, lines); err != nil {
		return Plan{}, err
	}
	return p, nil
}

// decimalComma matches a number such as 0,5 or 0,5ms, which would otherwise be a list of 0 and 5.
var decimalComma = regexp.MustCompile(`^[0-9]+,[0-9]+ ?[a-zµμ]*$`)

// setValue sets a value of a profile.
func (r *Rule) setValue(p *Plan, v Value) error {
	wrong := &ValueError{Want: r.Wants}
	values, ok := v.List()
	if text, isText := v.Text(); isText {
		if r.List && thousands.MatchString(text) {
			return fmt.Errorf("%s: %v is one number or several, want %s, or a list in brackets", r.Key(), v, strings.ReplaceAll(text, ",", ""))
		}
		if fractional := r.kind.Kind() == reflect.Float64 || r.kind == reflect.TypeFor[time.Duration](); fractional && decimalComma.MatchString(text) {
			want := strings.Replace(text, ",", ".", 1)
			if r.List {
				want += ", or a list in brackets"
			}
			return fmt.Errorf("%s: %v has a decimal comma, want %s", r.Key(), v, want)
		}
		values, ok = []string{text}, true
		if r.List {
			values = split(text)
		}
	}
	if !ok || errors.As(r.Set(p, values...), &wrong) {
		return fmt.Errorf("%s: %v, want %s", r.Key(), v, wrong.Want)
	}
	return nil
}
