package millrace

import (
	"regexp"
	"testing"
)

// TestFlowControlNamesRealTests: a renamed test must not leave a mechanism without its evidence.
// TestNamesInPages misses that for a directory that holds only tests.
func TestFlowControlNamesRealTests(t *testing.T) {
	t.Parallel()
	const page = "docs/flow-control.md"
	names := repositoryNames(t)
	testName := regexp.MustCompile("`(\\w+\\.Test\\w+)`")
	matches := testName.FindAllStringSubmatch(readText(t, page), -1)
	if len(matches) < 20 {
		t.Errorf("found only %d tests; the pattern no longer matches them", len(matches))
	}
	for _, m := range matches {
		if !names.tests[m[1]] {
			t.Errorf("%s: there is no %s; name another test of its mechanism", page, m[1])
		}
	}
}
