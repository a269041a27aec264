package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// growing returns the address of a leader that lists a second member as each of the stages in
// turn, one for each request, and then stays at the last. An empty stage has no such member.
func growing(t *testing.T, stages ...string) string {
	t.Helper()
	second := fake(t, `{"cluster": "a", "group": 1, "node": 2, "address": "b:1", "role": "follower", "leader": 1, "term": 2}`, http.NotFound)
	var requests atomic.Int64
	return fake(t, "", func(w http.ResponseWriter, _ *http.Request) {
		member := ""
		if stage := stages[min(int(requests.Add(1)), len(stages))-1]; stage != "" {
			member = fmt.Sprintf(`, {"id": 2, "address": "b:1", "admin": %q, %s}`, second, stage)
		}
		fmt.Fprintf(w, `{"cluster": "a", "group": 1, "node": 1, "address": "a:1", "role": "leader", "leader": 1, "term": 2,
			"members": [{"id": 1, "address": "a:1", "role": "voter"}%s]}`, member)
	})
}

// TestWaitForNodeThatJoins: --wait waits for a named node that is not a member yet.
func TestWaitForNodeThatJoins(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"2", "b:1"} {
		out, _ := millrace(t, 0, "status", "--wait", "--timeout", "10m", "1", name, "--at", growing(t, "", "", `"role": "voter"`))
		if !strings.Contains(out, "b:1") {
			t.Errorf("status --wait %s prints\n%s", name, out)
		}
	}
	// A learner can serve clients before it votes, but removing another node then would cost a
	// voter.
	promoted := growing(t, `"role": "learner", "promote": true`, `"role": "learner", "promote": true`, `"role": "voter"`)
	if out, _ := millrace(t, 0, "status", "--wait", "--timeout", "10m", "2", "--at", promoted); strings.Contains(out, "learner") {
		t.Errorf("status --wait ends before the node votes:\n%s", out)
	}
	millrace(t, 0, "status", "--wait", "2", "--at", growing(t, `"role": "learner"`))
	never := growing(t, "")
	if _, says := millrace(t, exitFailed, "status", "--wait", "--timeout", "1ns", "1", "b:1", "--at", never); !strings.Contains(says, `not yet in cluster a: "b:1";`) {
		t.Errorf("of a node that never joins, status --wait says %q", says)
	}
	for _, name := range []string{"30s", "0"} {
		millrace(t, exitUsage, "status", "--wait", "b:1", name, "--at", never)
	}
}
