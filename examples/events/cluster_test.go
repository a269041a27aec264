package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/eventlog"
	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/loopback"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m, goleak.IgnoreCurrent()) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster is three nodes with real files and sockets.
type cluster struct {
	t     *testing.T
	ctx   context.Context
	peers []string
	dirs  []string
	nodes [3]*member // nil while stopped

	last         uint64            // the number of the newest acknowledged event
	acknowledged map[uint64]string // by number
	attempts     int
}

type member struct {
	*server
	web *httptest.Server
}

func newCluster(t *testing.T) *cluster {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	c := &cluster{t: t, ctx: ctx, peers: loopback.Addresses(t, 3), acknowledged: map[uint64]string{}}
	c.dirs = []string{t.TempDir(), t.TempDir(), t.TempDir()}
	t.Cleanup(func() {
		cancel()
		for i := range c.nodes {
			c.stop(i)
		}
	})
	for i := range c.nodes {
		c.start(i)
	}
	return c
}

func (c *cluster) start(i int) {
	cfg := config(c.peers[i], c.peers)
	cfg.EntryTime, cfg.Keep.Entries = 50*time.Millisecond, -1
	s, err := open(cfg, c.dirs[i])
	check(c.t, err)
	c.nodes[i] = &member{s, httptest.NewServer(s.handler(c.ctx))}
}

func (c *cluster) stop(i int) {
	if m := c.nodes[i]; m != nil {
		c.nodes[i] = nil
		check(c.t, m.close()) // which also ends the streams of its consumers
		m.web.Close()
	}
}

// until repeats a function until it succeeds.
func (c *cluster) until(try func() error) {
	c.t.Helper()
	for err := try(); err != nil; err = try() {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-c.ctx.Done():
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) leader() (leader int) {
	c.until(func() error {
		for i, m := range c.nodes {
			if m != nil && m.node.Metrics().Role == engine.RoleLeader {
				leader = i
				return nil
			}
		}
		return errors.New("no node leads")
	})
	return leader
}

func (c *cluster) send(i int, method, path, body string) *http.Response {
	c.t.Helper()
	request, err := http.NewRequestWithContext(c.ctx, method, c.nodes[i].web.URL+path, strings.NewReader(body))
	check(c.t, err)
	response, err := c.nodes[i].web.Client().Do(request)
	check(c.t, err)
	return response
}

// call returns the body of a response, as an error unless it has the wanted status.
func (c *cluster) call(i int, method, path, body string, want int) (string, error) {
	response := c.send(i, method, path, body)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != want {
		return "", fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return strings.TrimSpace(string(text)), err
}

// produce appends n events through a node. Each attempt has its own data, since one with an
// unknown outcome may be in the log as well.
func (c *cluster) produce(i, n int) {
	c.t.Helper()
	for range n {
		c.until(func() error {
			c.attempts++
			data := fmt.Sprint("attempt ", c.attempts)
			text, err := c.call(i, "POST", "/events", data, http.StatusOK)
			if err != nil {
				return err
			}
			number, err := strconv.ParseUint(text, 10, 64)
			if err != nil || number <= c.last {
				c.t.Fatalf("an event got the number %q after %d", text, c.last)
			}
			c.last, c.acknowledged[number] = number, data
			return nil
		})
	}
}

// consumer checks that it receives every event once, in order.
type consumer struct {
	*cluster
	next   uint64
	seen   map[string]bool
	stream *json.Decoder
}

// connect continues on a node, which must have or get the consumer's next event.
func (c *consumer) connect(i int) {
	response := c.send(i, "GET", fmt.Sprint("/events?from=", c.next), "")
	c.t.Cleanup(func() { response.Body.Close() })
	c.stream = json.NewDecoder(response.Body)
}

func (c *consumer) catchUp() {
	c.t.Helper()
	for ; c.next <= c.last; c.next++ {
		var e line
		check(c.t, c.stream.Decode(&e))
		want, acknowledged := c.acknowledged[c.next]
		if e.Number != c.next || (acknowledged && e.Data != want) || c.seen[e.Data] || e.Time.IsZero() {
			c.t.Fatalf("received %+v, want event %d with %q", e, c.next, want)
		}
		c.seen[e.Data] = true
	}
}

func (c *cluster) consumer(i int, from uint64) *consumer {
	one := &consumer{cluster: c, next: from, seen: map[string]bool{}}
	one.connect(i)
	return one
}

// allVote waits until the cluster can lose any node.
func (c *cluster) allVote() {
	for _, m := range c.nodes {
		c.until(func() error {
			if configs := m.node.Membership().Configs; len(configs) != 1 || len(configs[0].Voters) != 3 {
				return fmt.Errorf("the voters are %v", configs)
			}
			return nil
		})
	}
}

func TestConsumersOutliveTheLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(0, 10)
	c.allVote()
	old := c.leader()
	follower, other := (old+1)%3, (old+2)%3
	staying, moving := c.consumer(follower, 1), c.consumer(old, 1)
	c.produce(other, 20)
	staying.catchUp()
	moving.catchUp()

	c.stop(old)
	c.produce(follower, 20)
	staying.catchUp()

	// The others purge their logs, so the old leader can catch up only by a snapshot.
	missed := c.nodes[follower].node.Metrics().Applied
	for _, i := range []int{follower, other} {
		node := c.nodes[i].node
		c.until(func() error {
			_, err := node.Trigger().Snapshot(c.ctx)
			if purged := node.Metrics().Purged.Index; err == nil && purged < missed {
				return fmt.Errorf("node %d has purged up to %d, want %d", i, purged, missed)
			}
			return err
		})
	}
	c.start(old)
	moving.connect(old)
	c.produce(old, 10)
	moving.catchUp()
	staying.catchUp()
	c.consumer(old, 1).catchUp()
	c.until(func() error {
		if c.nodes[old].node.Metrics().Snapshots.Installed == 0 {
			return errors.New("the old leader has not installed a snapshot")
		}
		return nil
	})

	// A restart of all nodes applies no event twice.
	for i := range c.nodes {
		c.stop(i)
	}
	for i := range c.nodes {
		c.start(i)
	}
	c.produce(0, 5)
	for i := range c.nodes {
		c.consumer(i, 1).catchUp()
	}
}

func TestEventsExpireOnEveryNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	retain := func(retention string) {
		c.until(func() error {
			_, err := c.call(1, "PUT", "/retention", retention, http.StatusOK)
			return err
		})
	}
	c.produce(0, 10)
	retain("100ms")
	for i, m := range c.nodes {
		c.until(func() error { // nobody writes, so only ticks can do this
			var expired *eventlog.ExpiredError
			if _, err := m.events.Page(c.last); !errors.As(err, &expired) {
				return fmt.Errorf("event %d has not expired on node %d: %v", c.last, i, err)
			}
			return nil
		})
		_, err := c.call(i, "GET", "/events?from=1", "", http.StatusGone)
		check(t, err)
	}
	retain("0")
	c.produce(2, 1)
	from := c.last
	c.produce(2, 5)
	c.consumer(0, from).catchUp()
}

func TestBadRequests(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, r := range [][3]string{
		{"POST", "/events", "\xff"}, {"POST", "/events", strings.Repeat("x", bodyBytesMax+1)},
		{"GET", "/events?from=-1"}, {"PUT", "/retention", "soon"}, {"PUT", "/retention", "-1s"},
	} {
		if _, err := c.call(0, r[0], r[1], r[2], http.StatusBadRequest); err != nil {
			t.Error(err)
		}
	}
}

// TestRunEnds: a node that is told to stop closes its database, so that it can start again.
func TestRunEnds(t *testing.T) {
	t.Parallel()
	addresses, dir := loopback.Addresses(t, 3), t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 2 {
		check(t, run(ctx, config(addresses[0], addresses[:2]), dir, addresses[2]))
	}
}

func TestClientsBeyondLoopbackNeedInsecure(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop()
	err := run(stopped, config("127.0.0.1:0", nil), t.TempDir(), ":0")
	if err == nil || !strings.Contains(err.Error(), "want a loopback address, or -insecure") {
		t.Errorf("got %v, want a refusal", err)
	}
}
