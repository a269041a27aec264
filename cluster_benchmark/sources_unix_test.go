//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestHistogramInAPipe: the list of formats alone would name the very format that was refused.
func TestHistogramInAPipe(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_, err = w.WriteString("Value Percentile TotalCount\n2.000 1.000 10\n")
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	_, err = readSources([]string{fmt.Sprint("/dev/fd/", r.Fd())}, histogramFlags{})
	if want := "histograms must be in a file, not a pipe"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}
