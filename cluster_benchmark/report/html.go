package report

import (
	"bytes"
	"embed"
	"html/template"
	"io"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

//go:embed assets
var assets embed.FS

// Mark is the start of every page. It lets a program tell an earlier report from a file that it
// must not overwrite.
const Mark = "<!doctype html>\n<!-- cluster_benchmark report -->\n"

var pageTemplate = template.Must(template.New("page.html").Funcs(template.FuncMap{
	"css":  func(name string) template.CSS { return template.CSS(asset(name)) },
	"js":   func(name string) template.JS { return template.JS(asset(name)) },
	"text": asset,
	"next": func(n int) int { return n + 1 },
}).ParseFS(assets, "assets/page.html"))

func asset(name string) string {
	data, err := assets.ReadFile("assets/" + name)
	if err != nil {
		panic("BUG: an embedded file can't be read: " + err.Error())
	}
	return string(data)
}

// Page is a self-contained HTML page. Empty fields are not rendered.
type Page struct {
	Title, Lead string
	About       []string // lines that describe the conditions
	// Wrong is the title of Problems.
	Wrong    string
	Problems []Saying
	// Proven is the statement that the safety checks passed. Safe lists further details.
	Proven   string
	Safe     []string
	Timeline *Timeline
	Tables   []*Table
	// Results is only set for a report on benchmark results.
	Results *page
}

// Write renders the page to w. It only fails if w does.
func (p *Page) Write(w io.Writer) error {
	page := bytes.NewBufferString(Mark)
	if err := pageTemplate.Execute(page, p); err != nil {
		return err
	}
	// The template escapes markup, but not control codes. A checkout on Windows may have CRLF in the
	// assets.
	text := bytes.ReplaceAll(page.Bytes(), []byte("\r\n"), []byte("\n"))
	_, err := w.Write(bytes.Map(setting.PlainRune, text))
	return err
}

// Saying is a message about a run, or about one of several result files.
type Saying struct {
	Letter   string // identifies the file; "" if there is only one
	Text     string
	Examples []string // shown verbatim, including line breaks
}

// Timeline is a chart of operations per second, with bars for the events below it. timeline.js
// draws it.
type Timeline struct {
	About string   `json:"-"` // caption
	Unit  string   `json:"unit"`
	Took  float64  `json:"took"` // seconds
	Rate  []uint64 `json:"rate"` // for each second
	Rows  []Bars   `json:"rows"`
}

// Bars are a row below the curve of a [Timeline].
type Bars struct {
	Name string `json:"name"`
	Bars []Bar  `json:"bars"`
}

// Bar is a time span on a [Timeline], in seconds.
type Bar struct {
	From  float64 `json:"from"`
	To    float64 `json:"to"`
	About string  `json:"about"` // tooltip
}

// Table is a section of a page, or text on a terminal.
type Table struct {
	ID, Title string
	About     string // caption
	// Folded collapses the table to its title until the reader expands it.
	Folded bool
	// Sectioned means that the rows are grouped under headings that name their settings.
	Sectioned bool
	Class     string   // CSS class in page.css
	Legend    []string // names of the segments of stacked bars
	Head      string   // title of the first column, which names the rows
	Columns   []Column
	Rows      []Row
	// marksExplained tells the reader where the warnings of the marks are, if not below the table.
	marksExplained string
}

// Column describes a data column. The column of row names has no Column.
type Column struct {
	Title string
	Far   int  // if above 0, the column is hidden on phones and in brief terminal output
	Words bool // the column holds left-aligned text instead of numbers
	// attached keeps the column beside the previous one if a terminal splits the table.
	attached bool
}

// Row has a cell for each column.
type Row struct {
	Name    string
	Cells   []Cell
	Run     *run   // the run whose label is shown before Name
	Section string // a heading above the row
	group   int    // index into the groups that the table was built from
}

// Cell is a table cell. A terminal shows only Text and Marks; the other fields are for the HTML
// page.
type Cell struct {
	Text   string
	Marks  string // symbols that refer to warnings
	Small  string
	Word   string  // a verdict
	Meter  float64 // bar length, as a percentage of the column's largest value
	Strong bool
	Bar    []Share
	Links  []Link
}

// Share is one segment of a stacked bar.
type Share struct {
	About   string
	Percent float64
}

// Link leads to a file beside the page.
type Link struct{ URL, Text string }

// Add adds a row.
func (t *Table) Add(name string, texts ...string) {
	r := Row{Name: name}
	for _, text := range texts {
		r.Cells = append(r.Cells, Cell{Text: text})
	}
	t.Rows = append(t.Rows, r)
}
