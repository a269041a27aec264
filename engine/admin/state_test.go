package admin

import (
	"crypto/sha256"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestContentDigest: clients may send several algorithms in any order, on one line or several.
func TestContentDigest(t *testing.T) {
	sum := sha256.Sum256([]byte("state"))
	own, other := Digest(sum[:]), "sha-512=:AAAA:"
	wrong := sha256.Sum256([]byte("another state"))
	for name, c := range map[string]struct {
		header, trailer []string
		want            string // part of the error, "" for none
	}{
		"alone":            {header: []string{own}},
		"as a trailer":     {trailer: []string{own}},
		"behind another":   {header: []string{other + ", " + own}},
		"before another":   {header: []string{own + "," + other}},
		"on its own line":  {header: []string{other, own}},
		"with a parameter": {header: []string{own + ";a=1"}},
		"without padding":  {header: []string{strings.TrimSuffix(own, "=:") + ":"}},
		"wrong":            {header: []string{Digest(wrong[:])}, want: "changed in transit"},
		"wrong at last":    {header: []string{own + ", " + Digest(wrong[:])}, want: "changed in transit"},
		"only another":     {header: []string{other}, want: "has no sha-256"},
		"missing":          {want: "has no sha-256"},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("state"))
			r.Header, r.Trailer = http.Header{DigestHeader: c.header}, http.Header{DigestHeader: c.trailer}
			body := &received{r: r, control: http.NewResponseController(httptest.NewRecorder()), hash: sha256.New()}
			_, err := io.ReadAll(body)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v: %v, want %q", c.header, err, c.want)
			}
		})
	}
}
