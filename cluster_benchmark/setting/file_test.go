package setting

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

const sample = "# für alle\nnodes: 3\nclients: [32, 64]\nabout: für alle\n"

// read returns what a file of settings holds, a key and its value in a text each.
func read(data string) (all []string, err error) {
	err = YAML("s.yaml", []byte(data), func(key string, v Value) error {
		all = append(all, key+"="+v.String())
		return nil
	})
	return all, err
}

// TestFilesAsEditorsSaveThem: whatever the encoding and the ends of lines, it is the same file.
func TestFilesAsEditorsSaveThem(t *testing.T) {
	want := []string{"nodes=3", "clients=[32, 64]", "about=für alle"}
	variants := map[string]string{
		"as it is": sample, "a byte order mark": "\ufeff" + sample, "CRLF": strings.ReplaceAll(sample, "\n", "\r\n"),
		"CR": strings.ReplaceAll(sample, "\n", "\r"), "no end of line": strings.TrimSpace(sample), "document marks": "%YAML 1.2\n---\n" + sample + "...\n",
	}
	for name, order := range map[string]unicode.Endianness{"UTF-16LE": unicode.LittleEndian, "UTF-16BE": unicode.BigEndian} {
		text, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(variants["CRLF"])
		if err != nil {
			t.Fatal(err)
		}
		variants[name] = text
	}
	for name, data := range variants {
		if got, err := read(data); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v, want %q", name, got, err, want)
		}
	}
}

func TestWhatIsNoSettings(t *testing.T) {
	for data, want := range map[string]string{
		"":                            `s.yaml: nothing in it, want settings, as in "nodes: 3"`,
		"# all of it\n":               `s.yaml: nothing in it, want settings, as in "nodes: 3"`,
		"n\x00o\x00d\x00":             "s.yaml:1: a zero byte: this is not text, or is UTF-16 without a byte order mark, want UTF-8",
		"a: 1\n\x7fELF\x00":           "s.yaml:2: a zero byte: ",
		"nodes\n":                     `s.yaml:1: nodes, want a mapping, a line "key: value" for each`,
		"a: 1\nb:\n\t- 1\n":           `s.yaml:3: not YAML: found character that cannot start any token, in "\t- 1"`,
		"nodes:\u00a03\n":             `s.yaml:1: "nodes:\u00a03", want a mapping`,
		"a:1\nb: 2\n":                 `s.yaml:1: not YAML: mapping values are not allowed in this context, in "a:1", want a plain space after the colon`,
		"a: 1\na: 2\n":                `s.yaml:2: key "a" again, first in line 1`,
		"a: 1\n---\na: 2\n":           "s.yaml:3: 2 YAML documents, want 1",
		strings.Repeat("a: 1\n", 1e6): "s.yaml: more than 65,536 bytes, want a file of settings",
	} {
		_, err := read(data)
		var problem *FileError
		if !errors.As(err, &problem) || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%.20q: %v, want %s", data, err, want)
		}
	}
}

// TestSyntaxErrorsNameTheirLine: the line is the one to correct, wherever it stands and however
// lines end.
func TestSyntaxErrorsNameTheirLine(t *testing.T) {
	for _, bad := range []string{"x:\u00a04", "x:4", "x 4", "x: [1, 2", "x: \"open", "x: a: b", "x: *nowhere", "\tx: 4", "x: [1] 2", "x: 5 %: @"} {
		for at := range 4 {
			lines := slices.Insert([]string{"a: 1", "b: [2] # \u2028", "c: 3"}, at, bad)
			for _, end := range []string{"\n", "\r\n", "\r"} {
				_, err := read(strings.Join(lines, end) + end)
				var problem *FileError
				if !errors.As(err, &problem) || problem.Line != at+1 || !strings.Contains(problem.Problem, strconv.Quote(bad)) {
					t.Errorf("%q in line %d, ends %q: %v", bad, at+1, end, err)
				}
			}
		}
	}
}

func TestDecimalCommas(t *testing.T) {
	for text, want := range map[string]string{
		"read_ratio: 0,5":   "p.yaml:1: read_ratio: 0,5 has a decimal comma, want 0.5, or a list in brackets",
		"duration: 1,5 s":   "p.yaml:1: duration: 1,5 s has a decimal comma, want 1.5 s",
		"read_ratio: 0,0.5": "<nil>", "clients: 1,5": "<nil>",
		"delay: 0,5ms": "p.yaml:1: delay: 0,5ms has a decimal comma, want 0.5ms, or a list in brackets",
	} {
		if _, err := ParseProfile("p.yaml", "p", []byte(text)); fmt.Sprint(err) != want {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

// TestParserIsNotKeptBusy: each of these would take it many seconds, and memory by the gigabyte.
func TestParserIsNotKeptBusy(t *testing.T) {
	for _, unit := range []string{"a: 1\n", "[", "{a: ", "- "} {
		_, err := read("a: 1\nb:\n " + strings.Repeat(unit, (YAMLBytesMax-100)/len(unit)))
		if err == nil || len(err.Error()) > 1000 {
			t.Errorf("many of %q: %v, want that it is refused", unit, err)
		}
	}
}

func TestAnchors(t *testing.T) {
	got, err := read("a: &x 5\nb: *x\nc: &x [1]\nd: *x\nf: !!str 7\n")
	if want := []string{"a=5", "b=5", "c=[1]", "d=[1]", "f=7"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}

func TestReadFile(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "f")
	if err := os.WriteFile(name, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if data, err := ReadFile(name, 5); err != nil || string(data) != "12345" {
		t.Errorf("%q, %v", data, err)
	}
	var size *SizeError
	if _, err := ReadFile(name, 4); !errors.As(err, &size) || size.max != 4 {
		t.Errorf("5 bytes where 4 are allowed: %v", err)
	}
	for name, want := range map[string]string{dir: "is a directory", name + "x": "no such file or directory"} {
		_, err := ReadFile(name, 5)
		var path *fs.PathError
		if !errors.As(err, &path) || path.Err.Error() != want {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}

// TestPipesAreRead: as a shell gives them for <(command). Their size is known at the end alone.
func TestPipesAreRead(t *testing.T) {
	for _, c := range []struct {
		text string
		ok   bool
	}{{"12345", true}, {"123456", false}} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.WriteString(c.text); err != nil {
			t.Fatal(err)
		}
		w.Close()
		data, err := ReadFile(filepath.Join("/dev/fd", strconv.Itoa(int(r.Fd()))), 5)
		var size *SizeError
		if ok := err == nil && string(data) == c.text; ok != c.ok || !ok && !errors.As(err, &size) {
			t.Errorf("%q, %v", data, err)
		}
		r.Close()
	}
}
