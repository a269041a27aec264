package admin

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
)

// TestRefusalsReachAClientThatStillSends: nginx sends a whole request before it reads the answer.
// The millrace command waits for the answer before it sends a state.
func TestRefusalsReachAClientThatStillSends(t *testing.T) {
	server := httptest.NewServer(New(lead(t, must(engine.Open(lone(), stateless{}))), Config{Token: token}))
	defer server.Close()
	guarded := httptest.NewServer(Guard(http.NotFoundHandler()))
	defer guarded.Close()
	const signed = "Authorization: Bearer " + token + "\r\n"
	body := make([]byte, 32<<20) // more than the sockets' buffers hold
	for name, c := range map[string]struct {
		server        *httptest.Server
		query, header string
		want          int
	}{
		"another node":    {server, "?node=2", signed, http.StatusMisdirectedRequest},
		"another group":   {server, "?group=2", signed, http.StatusBadRequest},
		"no credential":   {server, "", "", http.StatusUnauthorized},
		"another origin":  {server, "", signed + "Sec-Fetch-Site: cross-site\r\n", http.StatusForbidden},
		"an unknown host": {guarded, "", "", http.StatusForbidden},
	} {
		for expect, sent := range map[string][]byte{"": body, "Expect: 100-continue\r\n": nil} {
			t.Run(strings.TrimSpace(name+" "+expect), func(t *testing.T) {
				conn := must(net.Dial("tcp", c.server.Listener.Addr().String()))
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(stuckMax / 2))
				fmt.Fprintf(conn, "POST %srestore%s HTTP/1.1\r\nHost: nodes\r\nContent-Length: %d\r\n%s%s\r\n", Path, c.query, len(body), c.header, expect)
				if _, err := conn.Write(sent); err != nil {
					t.Fatalf("sending the body: %v", err)
				}
				answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil {
					t.Fatal(err)
				}
				if text, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != c.want {
					t.Errorf("the answer is %d %s, %v, want %d", answer.StatusCode, text, err, c.want)
				}
			})
		}
	}
}

// deadlines records whether a handler has changed the deadline for reading.
type deadlines struct {
	*httptest.ResponseRecorder
	changed bool
}

func (d *deadlines) SetReadDeadline(time.Time) error {
	d.changed = true
	return nil
}

func TestOnlyOperatorsOutlastTheReadTimeout(t *testing.T) {
	h := New(lead(t, must(engine.Open(lone(), stateless{}))), Config{Token: token})
	for _, c := range []struct {
		shown   string
		timeout time.Duration
		changed bool
	}{{token, time.Second, true}, {"", time.Second, false}, {"", 0, true}} {
		ctx := context.WithValue(t.Context(), http.ServerContextKey, &http.Server{ReadTimeout: c.timeout})
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1"+Path+"restore?node=2", strings.NewReader("state"))
		bearing(c.shown)(r)
		w := &deadlines{ResponseRecorder: httptest.NewRecorder()}
		if h.ServeHTTP(w, r); w.changed != c.changed {
			t.Errorf("%+v: the deadline has changed: %t", c, w.changed)
		}
	}
}
