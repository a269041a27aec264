package metrics

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
)

// TestAlerts: the rules for Prometheus use only existing series, say what to do, and each fires in
// a test for promtool.
func TestAlerts(t *testing.T) {
	type rule struct {
		Alert, Expr, For    string
		Labels, Annotations map[string]string
	}
	var file struct {
		Groups []struct {
			Name  string
			Rules []rule
		}
	}
	text, err := os.ReadFile("alerts.yml")
	if err == nil {
		strict := yaml.NewDecoder(bytes.NewReader(text))
		strict.KnownFields(true)
		err = strict.Decode(&file)
	}
	names, other := os.ReadFile("testdata/names.txt")
	page, missing := os.ReadFile("../../docs/operations.md")
	if err != nil || other != nil || missing != nil {
		t.Fatal(err, other, missing)
	}
	ruleTests, err := os.ReadFile("testdata/alerts_test.yml")
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string]bool{}
	for _, title := range regexp.MustCompile(`(?m)^##+ (.*)$`).FindAllStringSubmatch(string(page), -1) {
		sections["#"+strings.ReplaceAll(strings.ToLower(title[1]), " ", "-")] = true
	}
	// Operators keep the file of a release, so its links must work even if this file has dropped them.
	for _, section := range []string{
		"#busy-processors", "#full-disk", "#hosts-with-many-groups", "#log-lines-at-level-error", "#lost-disk",
		"#lost-quorum", "#overload", "#replace-a-node", "#restored-disk",
	} {
		if !sections[section] {
			t.Errorf("the alerts of 0.19 name %s, which docs/operations.md doesn't have", section)
		}
	}
	seen := map[string]bool{}
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			if seen[r.Alert] || r.Alert == "" {
				t.Errorf("%q is the name of several alerts, or none", r.Alert)
			}
			seen[r.Alert] = true
			if !bytes.Contains(ruleTests, []byte(`alertname="`+r.Alert+`"`)) {
				t.Errorf("%s fires in no test of testdata/alerts_test.yml", r.Alert)
			}
			if _, err := time.ParseDuration(r.For); r.For != "" && err != nil {
				t.Errorf("%s: %v", r.Alert, err)
			}
			if !slices.Contains([]string{"page", "ticket"}, r.Labels["severity"]) || r.Annotations["summary"] == "" || r.Annotations["action"] == "" {
				t.Errorf("%s has the labels %v and annotations %v, want a severity, a summary and an action", r.Alert, r.Labels, r.Annotations)
			}
			for _, section := range regexp.MustCompile(`#[a-z-]+`).FindAllString(r.Annotations["action"], -1) {
				if !sections[section] {
					t.Errorf("%s names %s, which docs/operations.md doesn't have", r.Alert, section)
				}
			}
			for _, name := range regexp.MustCompile(`millrace_[a-z_]+`).FindAllString(r.Expr, -1) {
				if name = strings.TrimSuffix(name, "_bucket"); !strings.Contains("\n"+string(names), "\n"+name+" ") {
					t.Errorf("%s uses %s, which is not in testdata/names.txt", r.Alert, name)
				}
			}
		}
	}
	if len(seen) < 20 {
		t.Errorf("the file has %d alerts", len(seen))
	}
}
