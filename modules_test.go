package millrace

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestImportedModulesRequireTheLastRelease: a program that gets only a nested module ignores its
// replace directive, and so gets the engine that the module requires.
func TestImportedModulesRequireTheLastRelease(t *testing.T) {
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

// TestRootModuleHasNoGRPC: only examples/ledger needs it, and programs would inherit its version.
func TestRootModuleHasNoGRPC(t *testing.T) {
	if strings.Contains(readText(t, "go.mod"), "google.golang.org/grpc") {
		t.Error("go.mod requires gRPC")
	}
}

// TestMaintainedVersionsAreRequired: a program that does not use these modules itself gets the
// versions in go.mod. Old ones bring known vulnerabilities, and module graphs that conflict with
// current libraries.
func TestMaintainedVersionsAreRequired(t *testing.T) {
	file := readText(t, "go.mod")
	numbers := func(version string) []int {
		n := make([]int, 3)
		if _, err := fmt.Sscanf(version, "v%d.%d.%d", &n[0], &n[1], &n[2]); err != nil {
			t.Fatalf("version %q: %v", version, err)
		}
		return n
	}
	for module, oldest := range map[string]string{
		"github.com/prometheus/client_golang": "v1.25.0",
		"github.com/spf13/cobra":              "v1.10.2",
		"github.com/spf13/pflag":              "v1.0.10",
		"google.golang.org/protobuf":          "v1.36.12",
	} {
		required := regexp.MustCompile(regexp.QuoteMeta(module) + ` (\S+)`).FindStringSubmatch(file)
		if required == nil || slices.Compare(numbers(required[1]), numbers(oldest)) < 0 {
			t.Errorf("go.mod should require %s %s or newer", module, oldest)
		}
	}
}
