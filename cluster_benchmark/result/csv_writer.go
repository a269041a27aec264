package result

import (
	"encoding/csv"
	"io"
	"slices"
)

// CSVWriter writes the table of [WriteCSV] in parts, as results are measured.
type CSVWriter struct {
	to io.Writer
	// planned stands for the results to come, whose columns the header must already have.
	planned []Result
	// columns is nil until the header is written.
	columns []string
}

// NewCSVWriter returns a writer for results of the planned scenarios.
func NewCSVWriter(w io.Writer, planned []Key) *CSVWriter {
	c := &CSVWriter{to: w}
	for _, key := range planned {
		c.planned = append(c.planned, Result{Key: key})
	}
	return c
}

// Expect adds the columns that results like these need beyond their scenarios, such as the name of
// a row. It has no effect after the first [CSVWriter.Write].
func (c *CSVWriter) Expect(results []Result) { c.planned = append(c.planned, results...) }

// Write writes a line for each result. The first call also writes the header.
func (c *CSVWriter) Write(results []Result) error {
	if c.columns != nil {
		return csv.NewWriter(c.to).WriteAll(csvLines(c.columns, results)[1:])
	}
	c.columns = columnsFor(slices.Concat(c.planned, results))
	return csv.NewWriter(c.to).WriteAll(csvLines(c.columns, results))
}
