package admin

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestWebPagesAreKeptOut: requests from web pages of other origins reach nothing, whatever host
// name they use.
func TestWebPagesAreKeptOut(t *testing.T) {
	api := Guard(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") }), "kv1.internal")
	for _, c := range []struct {
		name, method, host string
		header             http.Header
		want               int
	}{
		{"curl", "PUT", "127.0.0.1:8001", nil, 200},
		{"a page of this node", "PUT", "localhost:8001", http.Header{"Origin": {"http://localhost:8001"}}, 200},
		{"another page", "PUT", "127.0.0.1:8001", http.Header{"Origin": {"https://example.com"}}, 403},
		{"another page's form", "POST", "localhost:8001", http.Header{"Sec-Fetch-Site": {"cross-site"}}, 403},
		{"another page, deleting", "DELETE", "[::1]:8001", http.Header{"Sec-Fetch-Site": {"same-site"}}, 403},
		{"another page, reading", "GET", "localhost:8001", http.Header{"Sec-Fetch-Site": {"cross-site"}}, 403},
		{"another page, reading by a script", "GET", "10.0.0.1:8001", http.Header{"Origin": {"https://example.com"}}, 403},
		{"a page of this node, reading", "GET", "localhost:8001", http.Header{"Sec-Fetch-Site": {"same-origin"}}, 200},
		{"a person, by the address bar", "GET", "localhost:8001", http.Header{"Sec-Fetch-Site": {"none"}}, 200},
		{"a page whose name leads here, reading", "GET", "example.com:8001", nil, 403},
		{"a page whose name leads here, writing", "PUT", "example.com", http.Header{"Origin": {"http://example.com"}, "Sec-Fetch-Site": {"same-origin"}}, 403},
		{"a client that knows the node's name", "GET", "KV1.internal:8001", nil, 200},
		{"a complete name", "GET", "kv1.internal.:8001", nil, 200},
		{"a client of IPv6", "GET", "[::1]", nil, 200},
	} {
		r := httptest.NewRequestWithContext(t.Context(), c.method, "/", nil)
		r.Host = c.host
		if c.header != nil {
			r.Header = c.header
		}
		answer := httptest.NewRecorder()
		api.ServeHTTP(answer, r)
		if answer.Code != c.want || answer.Code != 200 && answer.Body.String() == "here" {
			t.Errorf("%s: %s at %s: %d %s, want %d", c.name, c.method, c.host, answer.Code, answer.Body, c.want)
		}
		if answer.Header().Get("X-Content-Type-Options") != "nosniff" || answer.Header().Get("Cross-Origin-Resource-Policy") != "same-origin" {
			t.Errorf("%s: headers %v, want answers that browsers don't interpret", c.name, answer.Header())
		}
	}
}
