package report

import (
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// Imported reports whether the source is a distribution from a histogram file (.hgrm or .hlog).
// It then has a single result with latencies and failures only: see [result.Result.Imported].
func (s Source) Imported() bool { return s.Results[0].Imported() }

// statedFailures describes the failures recorded in a histogram file, which it refers to as name.
// It returns "" if there are none, or if r is not from a histogram file.
func statedFailures(name string, r *result.Result) string {
	if !r.Imported() || r.Errors == 0 {
		return ""
	}
	return fmt.Sprintf("%s of the operations of %s failed: %s", percentText(r.Value("failed_share")), name, r.FirstError)
}

// whyNoVerdict returns the reason why two sides get no verdict if one is a histogram file, or "".
func whyNoVerdict(sides ...*result.Group) (why string) {
	for _, g := range sides {
		if !g.Rounds[0].Imported() {
			continue
		}
		if share := g.Value("failed_share"); share >= failedMany {
			return "a histogram file has no rounds, and one states that " + percentText(share) + " of its operations failed"
		}
		why = "a histogram file has no rounds, which would show how much its figures vary"
	}
	return why
}
