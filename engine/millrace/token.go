package main

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/trust"
)

// bearer decides which requests get the token.
//
// The addresses of members are partly guesses, and so is the default of --at, so another program or
// another cluster may listen there. Such an address gets the token only after it has asked for that
// of this cluster.
type bearer struct {
	file  string // set by --token-file
	token trust.Token
	named []string // the addresses that the user has chosen

	mu         sync.Mutex        // nodes are asked concurrently
	wanted     string            // the challenge of this cluster's nodes; "" until one has answered
	challenges map[string]string // by address, from its last answer
}

// load reads the token, if there is one.
func (b *bearer) load() (err error) {
	if b.file == "" {
		if b.token, err = trust.DefaultToken(); err != nil {
			return usagef("%v", err)
		}
		return nil
	}
	if b.token, err = readToken(b.file); err != nil {
		return usagef("--token-file %s: %v", brief.Path(b.file), err)
	}
	return nil
}

func readToken(name string) (trust.Token, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", errors.Unwrap(err) // the caller names the file
	}
	defer f.Close()
	const fileBytesMax = 2 * trust.TokenBytesMax // leaves room for white space
	text, err := io.ReadAll(io.LimitReader(f, fileBytesMax+1))
	switch {
	case err != nil:
		return "", errors.Unwrap(err)
	case len(text) > fileBytesMax:
		return "", usagef("the file has more than %d bytes, want one line with the token", fileBytesMax)
	}
	return trust.ParseToken(string(text))
}

// belongsTo notes the cluster that the command operates.
func (b *bearer) belongsTo(cluster string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wanted = trust.Challenge(cluster)
}

// sign adds the token to a request for an address, if that may have it.
func (b *bearer) sign(r *http.Request, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	// The cluster is unknown only while no group is open at the addresses in --at.
	asked := strings.HasPrefix(b.challenges[address], cmp.Or(b.wanted, trust.ChallengePrefix))
	if b.token != "" && (asked || slices.Contains(b.named, address)) {
		r.Header.Set("Authorization", b.token.Authorization())
	}
}

// note remembers which token an address has asked for.
func (b *bearer) note(address string, answer *http.Response) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.challenges == nil {
		b.challenges = map[string]string{}
	}
	b.challenges[address] = ""
	if !isRedirected(answer) {
		b.challenges[address] = answer.Header.Get("WWW-Authenticate")
	}
}

func isRedirected(answer *http.Response) bool { return answer.Request.Response != nil }

// redirectsMax is the limit that net/http has by default.
const redirectsMax = 10

// redirectWithoutToken follows a redirect. By itself, net/http would pass on the token to other
// ports and to subdomains.
func redirectWithoutToken(next *http.Request, before []*http.Request) error {
	next.Header.Del("Authorization")
	if len(before) >= redirectsMax {
		return errors.New("it redirects in a loop")
	}
	return nil
}
