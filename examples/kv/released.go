package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// The routes and commands with which versions before 0.3 operated a cluster. Scripts and old
// binaries still use them. Each is a request to package engine/admin, or a call of the engine;
// command millrace does more.

// released answers the routes.
type released struct {
	node  *engine.Raft
	admin http.Handler
}

// nodeStatus is the answer to GET /status.
type nodeStatus struct {
	Node            engine.NodeID
	Role            string
	Leader          engine.NodeID // 0 if unknown
	Term            engine.Term
	Applied, Commit engine.Index
	First, Snapshot engine.Index // first entry in the log, last one in the newest snapshot
	Members         string       // the voters
	Learners        []engine.NodeID
	NotReady        string // why it doesn't serve clients
}

func (old *released) status(w http.ResponseWriter, r *http.Request) error {
	var now admin.Status
	if err := old.ask(r, http.MethodGet, "status", nil, &now); err != nil {
		return err
	}
	s := nodeStatus{Node: now.Node, Role: now.Role, Leader: now.Leader, Term: now.Term, Applied: now.Applied, Commit: now.Committed,
		First: now.First, Snapshot: now.Snapshot, Members: fmt.Sprint(now.Quorum), NotReady: now.NotReady}
	for _, m := range now.Members {
		if m.Role == "learner" {
			s.Learners = append(s.Learners, m.ID)
		}
	}
	return json.NewEncoder(w).Encode(s)
}

func (old *released) add(w http.ResponseWriter, r *http.Request) error {
	id, err := pathID(r)
	if err != nil {
		return err
	}
	address, err := readBody(w, r)
	if err != nil {
		return err
	}
	return old.ask(r, http.MethodPost, "members", admin.Change{Add: []admin.NewMember{{ID: engine.NodeID(id), Address: address}}}, nil)
}

func (old *released) remove(_ http.ResponseWriter, r *http.Request) error {
	id, err := pathID(r)
	if err != nil {
		return err
	}
	m := old.node.Metrics()
	if _, member := m.Membership.Node(engine.NodeID(id)); !member && m.Role == engine.RoleLeader {
		return fmt.Errorf("%w: node %d is not a member", errBadRequest, id)
	}
	return old.ask(r, http.MethodPost, "members", admin.Change{Remove: []string{fmt.Sprint(id)}}, nil)
}

// refusedError is an answer of package admin other than 200.
type refusedError struct {
	admin.Failure
	status int
}

// ask passes a request on to package admin.
func (old *released) ask(r *http.Request, method, path string, request, result any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	passed, err := http.NewRequestWithContext(r.Context(), method, admin.Path+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	answer := &recorded{header: http.Header{}}
	old.admin.ServeHTTP(answer, passed)
	if answer.status != http.StatusOK {
		refused := &refusedError{status: answer.status}
		return errors.Join(json.Unmarshal(answer.body.Bytes(), &refused.Failure), refused)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(answer.body.Bytes(), result)
}

// recorded is an answer in memory.
type recorded struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *recorded) Header() http.Header         { return a.header }
func (a *recorded) WriteHeader(status int)      { a.status = status }
func (a *recorded) Write(p []byte) (int, error) { return a.body.Write(p) }

// releasedCommands ask nodes. Each returns the text to print.
var releasedCommands = map[string]struct {
	arguments int
	run       func(*client, context.Context, []string) (string, error)
}{
	"status": {0, (*client).status}, "ready": {0, (*client).ready},
	"add": {2, (*client).add}, "remove": {1, (*client).remove},
}

func (c *client) add(ctx context.Context, args []string) (string, error) {
	return c.change(ctx, args[0], request{method: "PUT", body: args[1]})
}

func (c *client) remove(ctx context.Context, args []string) (string, error) {
	return c.change(ctx, args[0], request{method: "DELETE"})
}

func (c *client) change(ctx context.Context, id string, r request) (string, error) {
	if _, err := parseID(id); err != nil {
		return "", err
	}
	r.path = "/nodes/" + id
	_, err := c.ask(ctx, r)
	return "ok", err
}

// ready waits until every node is ready.
func (c *client) ready(ctx context.Context, _ []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for _, node := range c.nodes {
		one := *c
		one.nodes = []string{node}
		if _, err := one.ask(ctx, request{method: "GET", path: "/readyz"}); err != nil {
			return "", fmt.Errorf("not all nodes are ready: %w", err)
		}
	}
	return "ok", nil
}

// status returns a line for each node.
func (c *client) status(ctx context.Context, _ []string) (string, error) {
	lines := make([]string, len(c.nodes))
	var all sync.WaitGroup
	for i, node := range c.nodes {
		// Goroutine: asks one node; awaited below.
		all.Go(func() { // concurrently, so that the waits for hanging nodes don't add up
			line, err := c.statusOf(ctx, node)
			if err != nil {
				line = err.Error()
			}
			lines[i] = node + ": " + line
		})
	}
	all.Wait()
	return strings.Join(lines, "\n"), nil
}

func (c *client) statusOf(ctx context.Context, node string) (string, error) {
	const most = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	code, body, err := request{method: "GET", path: "/status", secure: c.secure}.send(ctx, node)
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return "", fmt.Errorf("no answer within %v", most)
	case err != nil:
		return "", err
	case code != http.StatusOK:
		return "", errors.New(strings.TrimSpace(body))
	}
	var s nodeStatus
	if err := json.Unmarshal([]byte(body), &s); err != nil || s.Role == "removed" {
		return s.NotReady, err
	}
	line := fmt.Sprintf("node %d, %s, leader %d, term %d, applied %d of %d, log from %d, snapshot at %d, members %s",
		s.Node, s.Role, s.Leader, s.Term, s.Applied, s.Commit, s.First, s.Snapshot, s.Members)
	if len(s.Learners) > 0 {
		line += fmt.Sprint(", learners ", s.Learners)
	}
	if s.NotReady != "" {
		line += "; not ready: " + s.NotReady
	}
	return line, nil
}

// examine prints what stopped nodes hold, the most complete one first.
func examine(dirs []string) error {
	if len(dirs) == 0 {
		return errors.New("no directory given, want those of the stopped nodes")
	}
	type stopped struct {
		dir string
		engine.NodeData
	}
	var nodes []stopped
	for _, dir := range dirs {
		data, err := engine.StoppedNode{Dir: dir}.Examine()
		if err != nil {
			return err
		}
		nodes = append(nodes, stopped{dir, data})
	}
	slices.SortStableFunc(nodes, func(a, b stopped) int { return b.Last.Compare(a.Last) })
	for i := range nodes {
		n := &nodes[i]
		fmt.Printf("%s: node %d of cluster %s, log from %d to %v, committed up to %d or more, snapshot at %d, members %v\n",
			n.dir, n.NodeID, n.ClusterID, n.First, n.Last, n.Commit, n.Snapshot.Index, n.Membership.Configs)
		if n.Lacks != nil {
			fmt.Printf("  it can't be recovered from: %v\n", n.Lacks)
		}
	}
	return nil
}

// recoverNode makes the first node of a new cluster from the data of a stopped one.
func recoverNode(args []string) error {
	flags := flag.NewFlagSet("kv recover", flag.ContinueOnError)
	id := flags.Uint64("id", 0, "`id` of the new node")
	cluster := flags.String("cluster", "", "`name` of the new cluster, different from the old one; pass it to serve as well")
	from := flags.String("from", "", "data `directory` of the stopped node, which isn't changed")
	dir := flags.String("dir", "", "empty data `directory` for the new node (default kv-data/ID)")
	listen := flags.String("listen", "", "`address` of the new node for the other nodes (default 127.0.0.1:7000+ID)")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 || *id == 0 || *cluster == "" || *from == "" {
		return fmt.Errorf("-id %d, -cluster %.100q, -from %.100q and arguments %.100q, want the three, and no arguments", *id, *cluster, *from, flags.Args())
	}
	byDefault(dir, fmt.Sprint("kv-data/", *id))
	byDefault(listen, fmt.Sprint("127.0.0.1:", 7000+*id))
	cfg := engine.Config{NodeID: engine.NodeID(*id), ClusterID: *cluster, Dir: *dir, Listen: *listen}
	if err := engine.Recover(cfg, engine.StoppedNode{Dir: *from}, *listen); err != nil {
		return err
	}
	fmt.Printf("node %d of cluster %s is ready in %s\n", *id, *cluster, *dir)
	return nil
}
