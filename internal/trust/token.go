package trust

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/brief"
)

// TokenVariable is the environment variable with the default token.
const TokenVariable = "MILLRACE_TOKEN"

// The limits of a token's length. Proxies refuse much longer headers.
const (
	tokenBytesMin = 16
	TokenBytesMax = 4096
)

// Token is a secret that admits an operator. The empty token admits nobody.
type Token string

// ParseToken returns the token in a text, without the white space and byte order mark that files
// add. Errors never quote the text.
func ParseToken(text string) (Token, error) {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	switch {
	case len(text) < tokenBytesMin || len(text) > TokenBytesMax:
		return "", fmt.Errorf("the token has %d bytes, want %d to %d, such as from \"openssl rand -hex 16\"", len(text), tokenBytesMin, TokenBytesMax)
	case strings.ContainsFunc(text, unicode.IsControl):
		return "", errors.New("the token has several lines or a control code, want one line of UTF-8 text")
	}
	return Token(text), nil
}

// DefaultToken returns the token in the environment, or "" if there is none.
func DefaultToken() (Token, error) {
	text := os.Getenv(TokenVariable)
	if text == "" {
		return "", nil
	}
	token, err := ParseToken(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", TokenVariable, err)
	}
	return token, nil
}

// Authorization returns the value of the HTTP header that presents the token.
func (t Token) Authorization() string { return "Bearer " + string(t) }

// IsIn reports whether the value of an Authorization header presents the token.
func (t Token) IsIn(authorization string) bool {
	scheme, given, _ := strings.Cut(authorization, " ")
	// Digests have one length, so the time doesn't reveal the token's length either.
	got, want := sha256.Sum256([]byte(strings.TrimSpace(given))), sha256.Sum256([]byte(t))
	return t != "" && strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

// ChallengePrefix begins the [Challenge] of every cluster.
const ChallengePrefix = `Bearer realm="millrace/`

// Challenge returns the value of the header WWW-Authenticate by which a node asks for the token of
// its cluster.
func Challenge(cluster string) string {
	return ChallengePrefix + url.PathEscape(brief.AsInJSON(cluster)) + `"` // clients know the name from JSON
}
