package report

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func awakeResult(awake bool, disturbed string, steal result.Steal) []result.Result {
	return []result.Result{{
		Key: result.Key{Target: "millrace", Clients: 1, Awake: awake}, Machine: result.Machine{OS: "linux"},
		Round: 1, Ops: 1, PutPerS: 1, Duration: 1, Disturbed: disturbed, Steal: steal,
	}}
}

func TestStealRecommendsAwake(t *testing.T) {
	for _, c := range []struct {
		awake bool
		steal result.Steal
		want  bool
	}{{false, result.StealAlone, true}, {false, result.StealAmongOthers, true}, {true, result.StealAlone, false}, {false, result.NoSteal, false}} {
		var text strings.Builder
		remarks(&text, Source{Results: awakeResult(c.awake, "busy", c.steal)})
		if strings.Contains(text.String(), "--awake") != c.want {
			t.Errorf("%+v:\n%s", c, &text)
		}
	}
}

func TestCompareNamesAwake(t *testing.T) {
	var text strings.Builder
	err := Compare(&text, []Source{{Name: "a", Results: awakeResult(false, "", result.NoSteal)}, {Name: "b", Results: awakeResult(true, "", result.NoSteal)}})
	if err != nil || !strings.Contains(text.String(), "B differs in awake: true") {
		t.Errorf("%v\n%s", err, &text)
	}
}
