package millrace

import (
	"regexp"
	"testing"
)

// TestFlowControlNamesRealTests: a renamed test must not leave a mechanism without its evidence.
// TestNamesInPages misses that for a directory that holds only tests.
func TestFlowControlNamesRealTests(t *testing.T) {
	t.Parallel()
	names := repositoryNames(t)
	testName := regexp.MustCompile(`\b(\w+\.Test\w+)`)
	for _, page := range []string{"engine/internal/admission/doc.go", "engine/internal/admission/estimates.md"} {
		matches := testName.FindAllStringSubmatch(readText(t, page), -1)
		if len(matches) < 20 {
			t.Errorf("%s: found only %d tests; the pattern no longer matches them", page, len(matches))
		}
		for _, m := range matches {
			if !names.tests[m[1]] {
				t.Errorf("%s: there is no %s; name another test of its mechanism", page, m[1])
			}
		}
	}
}
