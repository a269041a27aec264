package search

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/join"
)

// TestEntryStandsForOneNode: all its addresses lead there, but for those of a kind on which the
// node doesn't listen.
func TestEntryStandsForOneNode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ answers, want string }{
		{"1.1.1.1:1=a 1.1.1.2:1=a [::1]:1=a", "a"},
		{"1.1.1.1:1=a 1.1.1.2:1=a [::1]:1=", "a"},
		{"1.1.1.1:1= 1.1.1.2:1= [::1]:1=a", "a"},
		{"1.1.1.1:1=a 1.1.1.2:1= [::1]:1=", "refused"},
		{"1.1.1.1:1=a 1.1.1.2:1=b [::1]:1=", "several nodes"},
		{"1.1.1.1:1=a 1.1.1.2:1=a [::1]:1=b", "several nodes"},
		{"1.1.1.1:1=a 1.1.1.2:1=member [::1]:1=", "belongs to a cluster"},
		{"", "no such host"},
	} {
		e, answers := entry{name: "node:1"}, map[string]answer{}
		for text := range strings.FieldsSeq(c.answers) {
			address, node, _ := strings.Cut(text, "=")
			e.addresses = append(e.addresses, address)
			switch node {
			case "":
				answers[address] = answer{failure: "refused", silent: true}
			case "member":
				answers[address] = answer{failure: "it belongs to a cluster"}
			default:
				answers[address] = answer{node: codec.Incarnation{node[0]}}
			}
		}
		if len(e.addresses) == 0 {
			e.failure = "no such host"
		}
		got := e.place(answers)
		if len(c.want) == 1 && got != (join.Place{Entry: "node:1", Node: codec.Incarnation{c.want[0]}}) || len(c.want) > 1 && !strings.Contains(got.Failure, c.want) {
			t.Errorf("with the answers %q, the entry leads to %+v, want %s", c.answers, got, c.want)
		}
	}
}
