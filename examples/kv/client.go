package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

type request struct {
	method, path, body, session string

	secure *http.Client // with certificates; nil for plain connections
}

// requestOf returns the request for a command with its arguments.
func requestOf(name string, args []string) (request, error) {
	commands := map[string]struct {
		arguments int
		make      func() request
	}{
		"get": {1, func() request { return request{method: "GET", path: keyPath(args[0])} }},
		"put": {2, func() request { return request{method: "PUT", path: keyPath(args[0]), body: args[1]} }},
		"cas": {3, func() request {
			return request{method: "PUT", path: keyPath(args[0]) + "&old=" + url.QueryEscape(args[1]), body: args[2]}
		}},
		"del": {1, func() request { return request{method: "DELETE", path: keyPath(args[0])} }},
	}
	c, ok := commands[name]
	switch {
	case !ok:
		return request{}, fmt.Errorf("unknown command %.100q\n%s", name, usage)
	case len(args) != c.arguments:
		return request{}, fmt.Errorf("%s with %d arguments, want %d\n%s", name, len(args), c.arguments, usage)
	case args[0] == "":
		return request{}, fmt.Errorf("%s: the key is empty, want at least one character", name)
	}
	return c.make(), nil
}

// keyPath returns the path of a key's value, to which other parameters can be appended.
func keyPath(key string) string { return "/kv?key=" + url.QueryEscape(key) }

// client asks nodes in turn until one answers.
type client struct {
	nodes   []string
	timeout time.Duration // after which it gives up
	secure  *http.Client  // as in request

	// patience is how long it waits for one node before it asks the next one as well.
	patience time.Duration
	// first is the position of the node that answered last. The next request begins there.
	first int
}

// patienceDefault is much longer than a healthy node needs, and shorter than an election.
const patienceDefault = 500 * time.Millisecond

// retryPause is the time between two attempts once every node was asked.
const retryPause = 50 * time.Millisecond

// certificateFlags adds the flags for TLS.
func certificateFlags(flags *flag.FlagSet) *engine.TLS {
	files := &engine.TLS{}
	flags.StringVar(&files.Certificate, "cert", "", "`file` with the certificate of this node or client, for TLS")
	flags.StringVar(&files.Key, "key", "", "`file` with its private key (default: that of -cert)")
	flags.StringVar(&files.Authorities, "ca", "", "`file` with the certificates of the authorities (default: that of -cert)")
	return files
}

// completeFiles lets one file hold a certificate, its key and the authorities, as command millrace
// does.
func completeFiles(files *engine.TLS) {
	byDefault(&files.Key, files.Certificate)
	byDefault(&files.Authorities, files.Certificate)
}

// call runs a client command and prints the answer.
func call(ctx context.Context, name string, args []string) error {
	flags := flag.NewFlagSet("kv "+name, flag.ContinueOnError)
	list := flags.String("nodes", "127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003", "HTTP `addresses` of nodes to ask")
	timeout := flags.Duration("timeout", 30*time.Second, "how long to try until a node answers")
	files := certificateFlags(flags)
	if err := flags.Parse(args); err != nil {
		return err
	}
	c := &client{nodes: strings.Split(*list, ","), timeout: *timeout, patience: patienceDefault}
	if *files != (engine.TLS{}) {
		completeFiles(files)
		config, err := admin.ClientTLS(*files)
		if err != nil {
			return err
		}
		c.secure = &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	}
	r, err := requestOf(name, flags.Args())
	if err != nil {
		return err
	}
	answer := "ok"
	if name == "get" {
		answer, err = c.ask(ctx, r)
	} else {
		err = c.once(ctx, r)
	}
	if err == nil {
		fmt.Println(answer)
	}
	return err
}

// once sends a write in a session of its own, so that it takes effect once, even if it is sent
// several times. Afterwards the session is closed, whatever the answer is.
func (c *client) once(ctx context.Context, r request) error {
	id, err := c.ask(ctx, request{method: "POST", path: "/sessions"})
	if err != nil {
		return err
	}
	r.session = id + " 1"
	_, err = c.ask(ctx, r)
	if errors.Is(err, errNoAnswer) {
		return err // the write may still arrive; the session will be evicted
	}
	if _, open := c.ask(ctx, request{method: "DELETE", path: "/sessions/" + id}); open != nil {
		fmt.Fprintf(os.Stderr, "kv: session %s could not be closed and will be evicted later: %v\n", id, open)
	}
	return err
}

// reply is the outcome of sending a request to one node.
type reply struct {
	node int // position in client.nodes
	code int
	body string
	err  error
}

// isFinal reports whether asking again can't change the answer.
func (r reply) isFinal() bool {
	switch r.code {
	case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false
	}
	return r.err == nil
}

// result returns the meaning of a final reply.
func (r reply) result() (string, error) {
	switch r.code {
	case http.StatusOK:
		return r.body, nil
	case http.StatusPreconditionFailed:
		return "", fmt.Errorf("not set: the value is %.100q", r.body)
	}
	return "", errors.New(strings.TrimSpace(r.body))
}

// ask repeats a request until a node answers. It asks the next node when one fails or is slow, and
// still accepts the slow one's answer. Requests must therefore be safe to repeat, even
// concurrently.
func (c *client) ask(ctx context.Context, r request) (string, error) {
	var senders sync.WaitGroup
	defer senders.Wait()
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	r.secure = c.secure
	replies := make(chan reply, len(c.nodes))
	pending := make([]bool, len(c.nodes)) // the node has a request that it has not answered
	said := make([]string, len(c.nodes))  // last answer or error of each node
	next := time.NewTimer(0)
	defer next.Stop()
	for turn := 0; ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-next.C:
			for range c.nodes {
				at := (c.first + turn) % len(c.nodes)
				turn++
				if pending[at] {
					continue
				}
				pending[at] = true
				said[at] = cmp.Or(said[at], "no answer yet")
				// Goroutine: sends the request to one node; ends with ctx.
				senders.Go(func() { // ends with ctx
					code, body, err := r.send(ctx, c.nodes[at])
					replies <- reply{at, code, body, err}
				})
				next.Reset(c.patience)
				break
			}
		case got := <-replies:
			pending[got.node] = false
			switch {
			case got.isFinal():
				c.first = got.node
				return got.result()
			case got.err == nil:
				said[got.node] = strings.TrimSpace(got.body)
			case ctx.Err() == nil:
				said[got.node] = got.err.Error()
			}
			if turn < len(c.nodes) {
				next.Reset(0)
			} else { // every node was asked, so the cluster needs time
				next.Reset(retryPause)
			}
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return "", fmt.Errorf("interrupted: %w%s", errNoAnswer, c.lastWords(said))
	}
	return "", fmt.Errorf("%w within %v%s", errNoAnswer, c.timeout, c.lastWords(said))
}

// lastWords lists the last answer of each node. Only the leader knows why a request failed, and any
// of them may be the leader.
func (c *client) lastWords(said []string) string {
	var lines string
	for i, words := range said {
		if words != "" {
			lines += fmt.Sprintf("\n  %s: %s", c.nodes[i], words)
		}
	}
	if lines == "" {
		return ""
	}
	return "; last answers:" + lines
}

func (r request) send(ctx context.Context, node string) (code int, body string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+time.Second) // a working node answers within requestTimeout
	defer cancel()
	scheme, by := "http://", http.DefaultClient
	if r.secure != nil {
		scheme, by = "https://", r.secure
	}
	request, err := http.NewRequestWithContext(ctx, r.method, scheme+node+r.path, strings.NewReader(r.body))
	if err != nil {
		return 0, "", err
	}
	if r.session != "" {
		request.Header.Set("Session", r.session)
	}
	response, err := by.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the address, which callers add
	}
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, "", err
	}
	return response.StatusCode, string(b), nil
}
