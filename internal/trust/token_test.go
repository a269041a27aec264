package trust

import (
	"strings"
	"testing"
)

func TestParseToken(t *testing.T) {
	const secret = "0123456789abcdef"
	for _, text := range []string{secret, secret + "\n", secret + "\r\n", "\ufeff" + secret + "\r\n"} {
		if got, err := ParseToken(text); got != secret || err != nil {
			t.Errorf("%q gives %q, %v", text, got, err)
		}
	}
	for _, text := range []string{secret[:15], secret[:15] + " \r\n", secret + "\n" + secret, strings.Repeat(secret, 257)} {
		if got, err := ParseToken(text); got != "" || err == nil || strings.Contains(err.Error(), secret[:8]) {
			t.Errorf("%.40q gives %.40q, %v, want an error that doesn't quote it", text, got, err)
		}
	}
}

func TestTokenIsIn(t *testing.T) {
	const token Token = "0123456789abcdef"
	for header, want := range map[string]bool{
		"Bearer 0123456789abcdef": true, "bearer  0123456789abcdef": true,
		"Bearer 0123456789abcde": false, "Bearer 0123456789abcdef0": false, "Bearer 0123456789ABCDEF": false,
		"Basic 0123456789abcdef": false, "0123456789abcdef": false, "Bearer ": false, "": false,
	} {
		if token.IsIn(header) != want || Token("").IsIn(header) {
			t.Errorf("%q presents the token: %t, want %t, and never the empty one", header, token.IsIn(header), want)
		}
	}
}
