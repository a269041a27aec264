package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// answering is a node that answers each request with the function's status.
type answering func() admin.Status

func (a answering) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(a())
	answer := w.Result()
	answer.Request = r
	return answer, err
}

func waitingLeader(group engine.GroupID) admin.Status {
	return admin.Status{
		Cluster: "a", Group: group, Node: 1, Role: "leader", Term: 2, Last: 9, Committed: 7, OneMayFail: true,
		Members: []admin.Member{{ID: 1, Role: "voter"}},
	}
}

// TestOnlyStuckLeadersAreMarked changes a leader's status at some time while it is watched.
func TestOnlyStuckLeadersAreMarked(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		after  time.Duration
		change func(*admin.Status)
		stuck  bool
	}{
		"idle":          {0, func(s *admin.Status) { s.Last = s.Committed }, false},
		"follower":      {0, func(s *admin.Status) { s.Role = "follower" }, false},
		"busy":          {time.Millisecond, func(s *admin.Status) { s.Committed++ }, false},
		"slow":          {stuckAfter, func(s *admin.Status) { s.Committed++ }, false},
		"deposed":       {time.Second, func(s *admin.Status) { s.Role = "follower" }, false},
		"elected again": {time.Second, func(s *admin.Status) { s.Term++ }, false},
		"replaced":      {time.Second, func(s *admin.Status) { s.Node++ }, false},
		"group closed":  {time.Second, func(s *admin.Status) { s.Group++ }, false},
		"only appends":  {time.Second, func(s *admin.Status) { s.Last++ }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			node := answering(func() admin.Status {
				s := waitingLeader(1)
				if time.Since(began) >= test.after {
					test.change(&s)
				}
				return s
			})
			c := cluster{at: []string{"127.0.0.1:1"}, network: new(network), client: &http.Client{Transport: node}}
			reports, err := c.reports(t.Context(), io.Discard, nil, false)
			if err != nil {
				t.Fatal(err)
			}
			c.markStuck(t.Context(), reports, began.Add(time.Minute))
			if reports[0].WritesStuck != test.stuck {
				t.Errorf("%s: stuck is %t", name, !test.stuck)
			}
			if took := time.Since(began); !test.stuck && took > 2*test.after+recheckFirst {
				t.Errorf("%s: watched for %v of virtual time", name, took)
			}
		})
	}
}

func TestWatchStaysWithinTheTimeout(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		timeout, tookMax time.Duration
		stuck            bool
	}{
		{0, 0, false},
		{stuckAfter, 0, false},
		{stuckAfter + time.Millisecond, stuckAfter + time.Millisecond, false},
		{stuckAfter + recheckMax, stuckAfter + recheckMax, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := answering(func() admin.Status { return waitingLeader(1) })
			c := cluster{at: []string{"127.0.0.1:1"}, network: new(network), client: &http.Client{Transport: node}}
			began := time.Now()
			reports, err := c.reports(t.Context(), io.Discard, nil, false)
			if err != nil {
				t.Fatal(err)
			}
			c.markStuck(t.Context(), reports, began.Add(test.timeout))
			if took := time.Since(began); took > test.tookMax || reports[0].WritesStuck != test.stuck {
				t.Errorf("timeout %v: took %v, and stuck is %t", test.timeout, took, reports[0].WritesStuck)
			}
		})
	}
}

func TestStatusSaysThatWritesAreStuck(t *testing.T) {
	t.Parallel()
	stuck, idle := waitingLeader(1), waitingLeader(2)
	idle.Committed = idle.Last
	const says = "the leader commits nothing: entry 8 "
	// Each case waits for stuckAfter. As parallel subtests, they would begin after all other tests.
	var cases sync.WaitGroup
	defer cases.Wait()
	for name, test := range map[string]struct {
		groups      []admin.Status
		flags, once []string
	}{
		"node": {[]admin.Status{stuck}, nil, []string{"led by node 1; " + says, stuckAdvice}},
		"host": {[]admin.Status{stuck, idle}, nil, []string{"2 groups; in 1 of them the leader commits nothing", says, stuckAdvice}},
		"json": {[]admin.Status{stuck, idle}, []string{"--json", "--wait"}, []string{`"writes_stuck":true`}},
	} {
		var answer strings.Builder
		for _, s := range test.groups {
			if err := printJSON(&answer, s); err != nil {
				t.Fatal(err)
			}
		}
		at := fake(t, answer.String(), http.NotFound)
		cases.Go(func() {
			out, _ := millrace(t, 0, append([]string{"status", "--at", at}, test.flags...)...)
			for _, want := range test.once {
				if strings.Count(out, want) != 1 {
					t.Errorf("%s: want %q once in\n%s", name, want, out)
				}
			}
		})
	}
}
