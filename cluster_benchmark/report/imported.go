package report

// Imported reports whether the source is a distribution from a histogram file (.hgrm or .hlog).
// It then has a single result with latencies only: see [result.Result.Imported].
func (s Source) Imported() bool { return s.Results[0].Imported() }
