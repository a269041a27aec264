package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func TestTokenFile(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	const wrong = "another-token-of-these-tests"
	for content, want := range map[string]string{
		"\ufeff" + testToken + "\r\n": "",
		"\xff\xfe" + strings.Join(strings.Split(testToken+"\r\n", ""), "\x00") + "\x00": "", // as PowerShell writes it
		wrong:                       "the token is not this node's",
		"short":                     "the token has 5 bytes, want 16",
		strings.Repeat(wrong, 2000): "exceeds the limit of 32768 bytes",
	} {
		file, code := filepath.Join(t.TempDir(), "token"), exitUsage
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if want == "" {
			code = 0
		}
		if _, says := c.ends(code, "lift-floor", "--token-file", file); !strings.Contains(says, want) || strings.Contains(says, wrong) {
			t.Errorf("with %.40q it says %q, want %q", content, says, want)
		}
	}
}

// TestTokenStaysInTheCluster: it reaches a member, even if a proxy drops the challenge. It reaches
// no other program at a member's address, and no address to which a server redirects.
func TestTokenStaysInTheCluster(t *testing.T) {
	t.Parallel()
	var leaked, arrived atomic.Bool
	node := func(got *atomic.Bool, status string) string {
		return fake(t, "", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				got.Store(true)
			}
			fmt.Fprint(w, status)
		})
	}
	const leader = `{"cluster": "a", "node": 1, "role": "leader", "members": [{"id": 1}, {"id": 2, "admin": %q}, {"id": 3, "admin": %q}, {"id": 4, "admin": %q}]}`
	status := fmt.Sprintf(leader, node(&arrived, `{"cluster": "a", "node": 2}`), node(&leaked, `{"cluster": "b", "node": 3}`), node(&leaked, "<html>"))
	first := fake(t, "", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, status) })
	millrace(t, 0, "lift-floor", "--at", first)
	millrace(t, exitFailed, "status", "--wait", "--timeout", "1ns", "--at", first)

	elsewhere := node(&leaked, `{"cluster": "a", "node": 1, "role": "leader", "members": [{"id": 1}]}`)
	millrace(t, 0, "lift-floor", "--at", fake(t, "", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+elsewhere+r.URL.RequestURI(), http.StatusTemporaryRedirect)
	}))
	if leaked.Load() || !arrived.Load() {
		t.Errorf("a stranger has got the token: %t, the member: %t", leaked.Load(), arrived.Load())
	}
}

func TestTokenInAnErrorPage(t *testing.T) {
	t.Parallel()
	for _, page := range []string{"bad header %s", `{"error": "bad header %s"}`} {
		echo := fake(t, "", func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, fmt.Sprintf(page, r.Header.Get("Authorization")), http.StatusBadRequest)
		})
		if _, says := millrace(t, exitFailed, "status", "--at", echo); !strings.Contains(says, "Bearer TOKEN") {
			t.Errorf("it says %q, want the token hidden", says)
		}
	}
}
