package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/engine"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestGuideLeadsHere: a reader who starts with examples/embed and follows the guide gets this
// program, except for released.go.
func TestGuideLeadsHere(t *testing.T) {
	guide := readText(t, "../../docs/guide.md")
	for _, file := range []string{"snapshot.go", "server.go", "store_test.go"} {
		if !strings.Contains(guide, "```go\n"+readText(t, file)+"```") {
			t.Errorf("docs/guide.md does not show all of %s", file)
		}
	}

	const opened, options = "\tdefer node.Close()\n", "\t}, s)\n"
	const withOldData = "\t}, withOldSnapshots{s}) // a new program passes s; see released.go\n"
	blocks := strings.Split(guide, "<!-- code: examples/guide/main.go -->\n```go\n")
	if len(blocks) != 4 {
		t.Fatalf("docs/guide.md has %d edits of main.go, want 3", len(blocks)-1)
	}
	serving, _, _ := strings.Cut(blocks[1], "```")
	limit, _, _ := strings.Cut(blocks[2], "```")
	certificates, _, _ := strings.Cut(blocks[3], "```")
	want, _, _ := strings.Cut(readText(t, "../embed/main.go"), opened)
	want = strings.Replace(want, options, "\n\t\t"+limit+"\n\t\t"+certificates+withOldData, 1) + opened + "\t" + serving + "}\n"
	if readText(t, "main.go") != want {
		t.Errorf("main.go is not examples/embed with the guide's edits; want\n%s", want)
	}
}

// TestRetry: only calls without effect are repeated, and the client learns which kind has failed.
func TestRetry(t *testing.T) {
	for name, c := range map[string]struct {
		errs   []error // the last one repeats
		status int
	}{
		"new leader":   {[]error{&engine.NotLeaderError{}, &engine.QuorumError{}, nil}, http.StatusOK},
		"overloaded":   {[]error{engine.ErrBusy, nil}, http.StatusServiceUnavailable},
		"never leader": {[]error{&engine.NotLeaderError{}}, http.StatusServiceUnavailable},
		"unknown":      {[]error{&engine.UnknownError{Cause: errors.New("lost")}, nil}, http.StatusGatewayTimeout},
		"unknown in a list": {
			[]error{errors.Join(&engine.NotLeaderError{}, &engine.UnknownError{Cause: errors.New("lost")}), nil},
			http.StatusGatewayTimeout,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			err := retry(t.Context(), func(context.Context) error {
				calls++
				return c.errs[min(calls, len(c.errs))-1]
			})
			w := httptest.NewRecorder()
			reply(w, "", err)
			if w.Code != c.status {
				t.Errorf("%s: status %d after %d calls, want %d", name, w.Code, calls, c.status)
			}
		})
	}
}
