package main

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// readSources reads result files. A file with results of several builds or machines becomes a source for each.
// Errors are usage errors.
func readSources(files []string) ([]report.Source, error) {
	var sources []report.Source
	for _, name := range files {
		results, err := result.ReadFile(name)
		if err != nil {
			var content *setting.FileError
			if errors.As(err, &content) {
				return nil, usagef("%v", err)
			}
			return nil, usagef("%s: %v, want a file of results", brief.Value(name), cause(err))
		}
		results = result.Once(results)
		for j := range results {
			results[j].Run = cmp.Or(results[j].Run, name)
		}
		sources = append(sources, report.Divide(report.Source{Name: brief.Line(name), Results: results})...)
	}
	return sources, nil
}
