package result

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"
)

func firstImported(t *testing.T, text string) Result {
	t.Helper()
	all, err := histogramsIn(t, text)
	if err != nil {
		t.Fatal(err)
	}
	r, err := all[0].Result(Unit(time.Microsecond))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestFaultsOfALog(t *testing.T) {
	// The log's intervals reach from 0.25 s to 2.25 s.
	r := firstImported(t, plainLog+`# fault: at 1.25 s for 60 s: outlasts the log, total errors: 3
# fault: at 0 s for 0.5 s: began before it`+"\r"+`
# fault: at 3 s for 1 s: came after it
# fault: nobody's
`)
	got := ""
	for _, e := range r.Events {
		got += fmt.Sprintf("%g to %g: %s; ", e.At, e.End(), e.Kind)
	}
	if want := "0 to 0.25: began before it; 1 to 2: outlasts the log, total errors: 3; "; got != want || r.Errors != 0 {
		t.Errorf("%q with %d errors, want %q and none", got, r.Errors, want)
	}
	if len(r.Ignored) != 2 {
		t.Errorf("%q are ignored, want the last two", r.Ignored)
	}
}

func TestIgnoredCommentIsNoted(t *testing.T) {
	const fault = "# fault: at 1 s for 1 s: kill\n"
	own := firstImported(t, plainLog)
	var table bytes.Buffer
	if err := WriteHGRM(&table, &own); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ text, want string }{
		{fault + "# fault injection, run 3\n# default: none\n" + plainLog, ""},
		{"# fault: at 1s for 1s: kill\n" + plainLog, `line 1 is "# fault: at 1s for 1s: kill", want a line such as "# fault: at 10 s`},
		{"# Fault at 1 s for 1 s: kill\n" + plainLog, "line 1 is"},
		{"12:00:01 " + fault + plainLog, "line 1 is"},
		{"# values per request: many\n" + plainLog, `such as "# values per request: 64"`},
		{plainLog + "# fault: at 3 s for 1 s: kill\n", `"kill" is at 3 s, but the intervals reach from 0.250 s to 2.250 s`},
		{plainLog + fault + plainLog, "no intervals that follow one another"},
		{fault + table.String(), "no intervals that follow one another"},
	} {
		got := strings.Join(firstImported(t, c.text).Ignored, "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q, want %q, of\n%s", got, c.want, c.text)
		}
	}
}

func TestValuesPerRequest(t *testing.T) {
	own := firstImported(t, plainLog)
	own.Schema, own.Target, own.Batch = Schema, "millrace", 16
	var log, table bytes.Buffer
	if WriteHLog(&log, &own) != nil || WriteHGRM(&table, &own) != nil {
		t.Fatal("can't write")
	}
	for text, want := range map[string]int{
		log.String(): 16, table.String(): 16,
		plainLog + "# values per request: 1024\n": 1024,
		plainLog + "# values per request: 0\n":    0,
		plainLog + "# batch: 16\n":                0, // another program may record a batch once
	} {
		if got := firstImported(t, text).Batch; got != want {
			t.Errorf("%d, want %d, of\n%s", got, want, text)
		}
	}
}

func TestLastIntervalWithoutLengthKeepsTheSeries(t *testing.T) {
	r := firstImported(t, plainLog+strings.Replace(logLine("", 2, 20), "1.000", "0.000", 1))
	if len(r.Series) != 2 || r.Series[1].Ops != 200 || r.Series[1].Max != 2000 {
		t.Errorf("%+v, want two intervals, and the last answers in the second", r.Series)
	}
}
