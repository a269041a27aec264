package millrace

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestImportedModulesRequireTheNewestRelease: a program that gets only a nested module ignores its
// replace directive, and so gets the engine that the module requires.
func TestImportedModulesRequireTheNewestRelease(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	words := strings.Fields(read(".ci/released"))
	newest := words[len(words)-1][:12]
	untagged := regexp.MustCompile(`millrace/millrace v0\.0\.0\S*`)
	for _, name := range []string{"engine/tracing/go.mod", "examples/events/go.mod"} {
		if required := untagged.FindString(read(name)); required != "" && !strings.HasSuffix(required, newest) {
			t.Errorf("%s requires %s, want commit %s or a tag", name, required, newest)
		}
	}
}
