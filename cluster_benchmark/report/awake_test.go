package report

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func awakeResult(awake bool, disturbed string) []result.Result {
	return []result.Result{{
		Key: result.Key{Target: "millrace", Clients: 1, Awake: awake}, Machine: result.Machine{OS: "linux"},
		Round: 1, Ops: 1, PutPerS: 1, Duration: 1, Disturbed: disturbed,
	}}
}

func TestStealRecommendsAwake(t *testing.T) {
	for _, c := range []struct {
		awake     bool
		disturbed string
		want      bool
	}{{false, "12 % CPU steal", true}, {true, "12 % CPU steal", false}, {false, "other programs used 0.5 of 2 cores", false}} {
		var text strings.Builder
		remarks(&text, Source{Results: awakeResult(c.awake, c.disturbed)})
		if strings.Contains(text.String(), "--awake") != c.want {
			t.Errorf("%+v:\n%s", c, &text)
		}
	}
}

func TestCompareNamesAwake(t *testing.T) {
	var text strings.Builder
	err := Compare(&text, []Source{{Name: "a", Results: awakeResult(false, "")}, {Name: "b", Results: awakeResult(true, "")}})
	if err != nil || !strings.Contains(text.String(), "B differs in awake: true") {
		t.Errorf("%v\n%s", err, &text)
	}
}
