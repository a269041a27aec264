package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Verdicts is a comparison with the outcomes of its gates, for pull requests and programs.
type Verdicts struct {
	Sources []Source // at least two
	Gates   []Gate
}

// The two formats begin with these marks, so that a program can tell them from a file that it must
// not replace, and a bot can find its earlier comment.
const (
	MarkdownMark = "<!-- cluster_benchmark verdicts -->\n"
	JSONMark     = "{\n  \"verdicts_schema\": "
)

// outcome returns the worst outcome of the gates, "" without any.
func (v *Verdicts) outcome() string {
	if len(v.Gates) == 0 {
		return ""
	}
	worst := Passed
	for i := range v.Gates {
		worst = max(worst, v.Gates[i].Outcome())
	}
	return worst.String()
}

// WriteMarkdown writes the outcome of each gate, then the main figures of each scenario. It only
// fails if w does.
func (v *Verdicts) WriteMarkdown(w io.Writer) error {
	var text strings.Builder
	fmt.Fprintf(&text, "%s### %s\n", MarkdownMark, strings.TrimSuffix("Benchmark: "+v.outcome(), ": "))
	for i := range v.Gates {
		g := &v.Gates[i]
		fmt.Fprintf(&text, "\n`%s`: %s\n", g.Name, g.Tally())
		markdownList(&text, "**failed:** ", g.Lines(Failed))
		markdownList(&text, "**undecided:** ", g.Lines(Undecided))
	}
	text.WriteString("\nCompared:\n\n")
	for i := range v.Sources {
		s := &v.Sources[i]
		fmt.Fprintf(&text, "- **%s**: %s (%s)\n", Letter(i), markdown(s.Name), markdown(strings.Join(origin(s), "; ")))
	}
	markdownList(&text, "", differing(v.Sources))
	all := newComparison(v.Sources)
	for i := range all.shared {
		c := &all.shared[i]
		b := newBlock(c, figuresNamed("put/s", "p50", "p99", "failed", "read/s", "read p99", "read failed", recovery.Name, cpuPerPut.Name))
		fmt.Fprintf(&text, "\n#### %s\n\n", markdown(all.title(c)))
		markdownTable(&text, b.table)
		markdownList(&text, "", b.remarks)
	}
	markdownList(&text, "", all.unshared())
	text.WriteString("\n")
	explain(&text, result.Groups(slices.Concat(Results(v.Sources)...)))
	fmt.Fprintln(&text, ratiosAbout, intervalsAbout)
	_, err := io.WriteString(w, text.String())
	return err
}

// markdownList writes lines of plain text as a list, each after a prefix in Markdown.
func markdownList(w io.Writer, prefix string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintln(w)
	}
	for _, line := range lines {
		fmt.Fprintf(w, "- %s%s\n", prefix, markdown(line))
	}
}

// markdownTable writes the columns of a table that have any text.
func markdownTable(w io.Writer, t *Table) {
	header, rule, rows := "| |", "|---|", make([]string, len(t.Rows))
	for i, c := range t.Columns {
		if !t.filled(i) {
			continue
		}
		header += " " + markdown(c.Title) + " |"
		if c.Words {
			rule += "---|"
		} else {
			rule += "--:|"
		}
		for j, r := range t.Rows {
			rows[j] += " " + markdown(r.Cells[i].Text) + " |"
		}
	}
	fmt.Fprintf(w, "%s\n%s\n", header, rule)
	for j, r := range t.Rows {
		fmt.Fprintf(w, "| %s |%s\n", markdown(r.Name), rows[j])
	}
}

// autolinks matches the start of what GitHub turns into a mention, a link or an emoji even if it is
// escaped. A mention would notify a stranger each time that a bot posts the verdicts.
var autolinks = regexp.MustCompile(`(?i)@|#\d|\bGH-\d|://|\bwww\.|:[a-z+][\w+-]*:`)

// markdown escapes text, which may come from somebody else's results, and keeps it on one line.
func markdown(text string) string {
	text = autolinks.ReplaceAllStringFunc(setting.PlainLine(text), func(start string) string {
		return start[:1] + "\u200b" + start[1:] // a space without width
	})
	var escaped strings.Builder
	for _, r := range text {
		if strings.ContainsRune("\\`*_[]<>|~&#$", r) {
			escaped.WriteByte('\\')
		}
		escaped.WriteRune(r)
	}
	return escaped.String()
}

// The JSON form of [Verdicts], documented in VERDICTS.md. Within schema 1, fields may be added but
// not changed or removed.
type (
	jsonVerdicts struct {
		Schema   int           `json:"verdicts_schema"`
		Outcome  string        `json:"outcome,omitempty"`
		Sources  []jsonSource  `json:"sources"`
		Gates    []jsonGate    `json:"gates"`
		Verdicts []jsonVerdict `json:"verdicts"`
	}
	jsonSource struct {
		Letter string `json:"letter"`
		Name   string `json:"name"`
		Commit string `json:"commit,omitempty"`
	}
	jsonGate struct {
		Name    string      `json:"gate"`
		Outcome string      `json:"outcome"`
		Checks  []jsonCheck `json:"checks"`
	}
	jsonCheck struct {
		Outcome  string       `json:"outcome"`
		Source   string       `json:"source,omitempty"`
		Scenario result.Key   `json:"scenario,omitzero"`
		Row      string       `json:"row,omitempty"`
		Figure   string       `json:"figure,omitempty"`
		Interval []jsonNumber `json:"interval,omitempty"`
		Needs    int          `json:"rounds_needed,omitempty"`
		Text     string       `json:"text"`
	}
	jsonVerdict struct {
		Source     string       `json:"source"`
		Base       string       `json:"base"`
		Scenario   result.Key   `json:"scenario,omitzero"`
		Row        string       `json:"row,omitempty"`
		Figure     string       `json:"figure"`
		Field      string       `json:"field"`
		Median     jsonNumber   `json:"median"`
		BaseMedian jsonNumber   `json:"base_median"`
		Rounds     int          `json:"rounds"`
		BaseRounds int          `json:"base_rounds"`
		LeftOut    int          `json:"rounds_left_out"`
		Paired     bool         `json:"paired"`
		Ratio      *float64     `json:"ratio,omitempty"`
		Interval   []jsonNumber `json:"interval,omitempty"`
		Word       string       `json:"verdict,omitempty"`
		Why        string       `json:"why_no_verdict,omitempty"`
	}
)

// jsonNumber is null if it is infinite.
type jsonNumber float64

// MarshalJSON implements [json.Marshaler].
func (n jsonNumber) MarshalJSON() ([]byte, error) {
	if math.IsInf(float64(n), 0) {
		return []byte("null"), nil
	}
	return json.Marshal(float64(n))
}

func (i *Interval) ends() []jsonNumber {
	if i == nil {
		return nil
	}
	return []jsonNumber{jsonNumber(i.Low), jsonNumber(i.High)}
}

// WriteJSON writes one object with every check of the gates and the verdict on every figure. It
// only fails if w does.
func (v *Verdicts) WriteJSON(w io.Writer) error {
	all := jsonVerdicts{Schema: 1, Outcome: v.outcome(), Gates: []jsonGate{}, Verdicts: []jsonVerdict{}}
	for i, s := range v.Sources {
		all.Sources = append(all.Sources, jsonSource{Letter(i), s.Name, s.Results[0].Commit})
	}
	for _, g := range v.Gates {
		gate := jsonGate{Name: g.Name, Outcome: g.Outcome().String()}
		for _, c := range g.Checks {
			gate.Checks = append(gate.Checks, jsonCheck{
				Outcome: c.Outcome.String(), Source: c.Source, Scenario: c.Scenario, Row: c.Row, Figure: c.Figure,
				Interval: c.Interval.ends(), Needs: c.Needs, Text: c.Text,
			})
		}
		all.Gates = append(all.Gates, gate)
	}
	for _, c := range newComparison(v.Sources).shared {
		for i := 1; i < len(c.Groups); i++ {
			for _, f := range Figures() {
				if f.anyPositive(c.Groups) && f.in(&c.Groups[0]) && f.in(&c.Groups[i]) {
					all.Verdicts = append(all.Verdicts, newJSONVerdict(&c, &f, i))
				}
			}
		}
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(all); err != nil {
		return err
	}
	_, err := w.Write(bytes.Map(setting.PlainRune, text.Bytes())) // JSON escapes only the first 32 control codes
	return err
}

func newJSONVerdict(c *Case, f *Figure, i int) jsonVerdict {
	v := c.Judge(f, i)
	one := jsonVerdict{
		Source: v.Source, Base: v.Base, Scenario: c.Groups[i].Key, Row: rowOf(&c.Groups[i]), Figure: f.Name, Field: f.field,
		Median: jsonNumber(v.New.Median), BaseMedian: jsonNumber(v.Old.Median), Rounds: v.New.Rounds, BaseRounds: v.Old.Rounds,
		LeftOut: v.LeftOut, Paired: v.Paired, Word: v.Word, Why: v.Why,
	}
	if v.Compared {
		one.Ratio = &v.Ratio
	}
	if v.Word != "" {
		one.Interval = v.Interval.ends()
	}
	return one
}
