package brief

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"
)

func TestQuote(t *testing.T) {
	long := strings.Repeat("é", 1<<20)
	for text, want := range map[string]string{
		"":                          `""`,
		"orders":                    `"orders"`,
		"a\x1b[2J\nb\x00":           `"a\x1b[2J\nb\x00"`,
		strings.Repeat("a", 100):    `"` + strings.Repeat("a", 100) + `"`,
		strings.Repeat("a", 101):    `"` + strings.Repeat("a", 100) + `"... (101 bytes)`,
		"x" + long:                  `"x` + long[:98] + `"... (2097153 bytes)`,
		strings.Repeat("\x00", 200): `"` + strings.Repeat(`\x00`, 100) + `"... (200 bytes)`,
		strings.Repeat("\xbf", 200): `""... (200 bytes)`,
	} {
		if got := Quote(text); got != want {
			t.Errorf("got %.300s, want %.300s", got, want)
		}
	}
}

func TestValue(t *testing.T) {
	for _, c := range []struct {
		value any
		want  string
	}{
		{-3, "-3"}, {"a nil function", "a nil function"}, {"", `""`}, {"\x1b", `"\x1b"`}, {"\xff", `"\xff"`}, {nil, "<nil>"},
		{make([]int, 1000), `"[` + strings.Repeat("0 ", 49) + `0"... (2001 bytes)`},
	} {
		if got := Value(c.value); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

// TestErrorThatRepeatsAName: the shortened error keeps its reason and works with errors.Is and
// errors.As.
func TestErrorThatRepeatsAName(t *testing.T) {
	_, err := os.Stat(t.TempDir() + "/" + strings.Repeat("a", 1<<20))
	got := Error(err)
	var path *fs.PathError
	if text := got.Error(); !errors.As(got, &path) || len(text) > 1100 || !strings.HasPrefix(text, "stat /") || !strings.HasSuffix(text, path.Err.Error()) {
		t.Errorf("an error of %d bytes became %s", len(err.Error()), text)
	}
	if got := Error(errors.New("a\x1b[2J\nb\xff")).Error(); got != `a\x1b[2J`+"\nb\uFFFD" {
		t.Errorf("control codes are shown as %q", got)
	}
	if short := errors.New("short, é"); Error(short) != short || Error(nil) != nil {
		t.Error("a short error was changed")
	}
}

func TestLine(t *testing.T) {
	for text, want := range map[string]string{"data/é \"1\"": "data/é \"1\"", "a\x1b[31m\nb": `a\x1b[31m\nb`, strings.Repeat("a", 5000): strings.Repeat("a", 5000)} {
		if got := Line(text); got != want {
			t.Errorf("got %.300s, want %.300s", got, want)
		}
	}
}

func TestPathKeepsTheFileName(t *testing.T) {
	deep := "/" + strings.Repeat("d", 200) + "/node.key"
	got := Path(deep)
	if got != `"`+deep+`"` {
		t.Errorf("%s, want the whole path", got)
	}
	got = Path(strings.Repeat("/d", 5000) + "/node.key")
	if len(got) > 300 || !strings.HasPrefix(got, `"/d/d`) || !strings.HasSuffix(got, `/node.key" (10009 bytes)`) {
		t.Errorf("%s, want both ends of the path in at most 300 bytes", got)
	}
}
