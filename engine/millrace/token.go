package main

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/charset"
	"github.com/millrace/millrace/internal/trust"
)

// bearer decides which requests get the token.
//
// The addresses of members are partly guesses, and so is the default of --at, so another program or
// another cluster may listen there. Such an address gets the token only after it has named this
// cluster. Beyond loopback, it travels only over TLS, unless the user allows otherwise.
type bearer struct {
	file     string // set by --token-file
	insecure bool   // set by --insecure
	token    trust.Token
	named    []string // the addresses that the user has chosen

	mu         sync.Mutex        // nodes are asked concurrently
	wanted     string            // the challenge of this cluster's nodes; "" until one has answered
	challenges map[string]string // by address, from its last answer
}

// clone returns a bearer that begins with the knowledge of this one.
func (b *bearer) clone() bearer {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bearer{file: b.file, insecure: b.insecure, token: b.token, named: b.named, wanted: b.wanted, challenges: maps.Clone(b.challenges)}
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
	text, err := readSmallFile(name, 8*trust.TokenBytesMax) // leaves room for white space, and UTF-32
	if err != nil {
		return "", err
	}
	return trust.ParseToken(string(charset.Decode(text)))
}

// belongsTo notes the cluster that the command operates.
func (b *bearer) belongsTo(cluster string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wanted = trust.Challenge(cluster)
}

// mayGoTo reports whether there is a token, and a request for an address may have it.
func (b *bearer) mayGoTo(address string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	// The cluster is unknown only while no group is open at the addresses in --at.
	asked := strings.HasPrefix(b.challenges[address], cmp.Or(b.wanted, trust.ChallengePrefix))
	return b.token != "" && (asked || slices.Contains(b.named, address))
}

// note remembers which token an answer from an address has asked for, if any.
func (b *bearer) note(address string, answer *http.Response, challenge string) {
	if challenge == "" || isRedirected(answer) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.challenges == nil {
		b.challenges = map[string]string{}
	}
	b.challenges[address] = challenge
}

// hide removes the token from a server's text. Some error pages repeat the request's headers.
func (b *bearer) hide(text string) string {
	if b.token == "" {
		return text
	}
	return strings.ReplaceAll(text, string(b.token), "TOKEN")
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
