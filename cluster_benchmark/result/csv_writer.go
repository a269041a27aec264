package result

import (
	"bytes"
	"io"
	"slices"
)

// CSVWriter writes the table of [WriteCSV] in parts, as results are measured.
type CSVWriter struct {
	to io.Writer
	// planned has an empty result for each scenario. The columns depend on the scenarios, so these
	// precede every part, and their rows are dropped.
	planned []Result
	begun   bool
}

// NewCSVWriter returns a writer for results of the planned scenarios.
func NewCSVWriter(w io.Writer, planned []Key) *CSVWriter {
	c := &CSVWriter{to: w}
	for _, key := range planned {
		c.planned = append(c.planned, Result{Key: key})
	}
	return c
}

// Write writes a line for each result. The first call also writes the header.
func (c *CSVWriter) Write(results []Result) error {
	var before, all bytes.Buffer // writing to them can't fail
	_ = WriteCSV(&before, c.planned)
	_ = WriteCSV(&all, slices.Concat(c.planned, results))
	text := all.Bytes()[before.Len():]
	if !c.begun {
		header, _ := before.ReadBytes('\n')
		text, c.begun = append(header, text...), true
	}
	_, err := c.to.Write(text)
	return err
}
