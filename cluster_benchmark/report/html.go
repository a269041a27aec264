package report

import (
	"embed"
	"html/template"
	"io"
)

//go:embed assets
var assets embed.FS

// Mark is how each page begins, so that a program can tell one from a file that it must not replace.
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

// Page is an HTML page that needs nothing else. What is empty is left out.
type Page struct {
	Title, Lead string
	About       []string // lines
	// Wrong is the title of Problems.
	Wrong    string
	Problems []Saying
	// Proven says that all is well, and Safe what that means.
	Proven   string
	Safe     []string
	Timeline *Timeline
	Tables   []*Table
	// Results is what only a report on results has.
	Results *page
}

// Write writes the page. Errors are those of w.
func (p *Page) Write(w io.Writer) error {
	if _, err := io.WriteString(w, Mark); err != nil {
		return err
	}
	return pageTemplate.Execute(w, p)
}

// Saying is something that is said of a run or, where there are several files, of one of these.
type Saying struct {
	Letter   string // of the file
	Text     string
	Examples []string // as they are, each with its lines
}

// Timeline is drawn by timeline.js: how many things were done in each second, and bars for what happened meanwhile.
type Timeline struct {
	About string   `json:"-"` // explains it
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

// Bar lasts from one second to another.
type Bar struct {
	From  float64 `json:"from"`
	To    float64 `json:"to"`
	About string  `json:"about"` // is shown to who points at it
}

// Table is a section of a page, or text on a terminal.
type Table struct {
	ID, Title string
	About     string // explains it
	// Folded says that only the title is shown until somebody opens it.
	Folded bool
	// Sectioned says that the rows stand below headings, which name their settings.
	Sectioned bool
	Class     string   // for page.css
	Legend    []string // names the shares of bars
	Head      string   // of the first column, which names the rows
	Columns   []Column
	Rows      []Row
}

// Column is one beside the names of the rows.
type Column struct {
	Title string
	Far   int  // above 0: a run's first table and a phone lack it
	Words bool // else numbers
}

// Row has a cell for each column.
type Row struct {
	Name    string
	Cells   []Cell
	Run     *run   // stands before the name
	Section string // a heading above the row
	group   int    // of those that the table was made from
}

// Cell has a text, and on a page what stands beside it.
type Cell struct {
	Text   string
	Small  string
	Word   string  // a verdict
	Meter  float64 // in percent of the greatest in the column
	Strong bool
	Bar    []Share
	Links  []Link
}

// Share is a part of a bar.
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
