package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"hash/fnv"
	"io"
	"log"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tidwall/btree"

	"github.com/millrace/millrace/engine"
)

// shards is the number of groups that keys are spread over. Groups with higher IDs are created by
// hand.
const shards = 4

// founders is the number of hosts that have a new shard: hosts 1 to 3.
const founders = 3

// shard is the state machine of one group: the values of its keys.
type shard struct {
	group  engine.GroupID
	raft   *engine.Raft
	pool   *engine.SessionPool
	mu     sync.Mutex
	values btree.Map[string, string]
}

func (s *shard) Apply(entries []engine.Entry, _ []engine.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, entry := range entries {
		key, value, _ := strings.Cut(string(entry.Data), "=")
		s.values.Set(key, value)
	}
	return nil
}

// Snapshot captures the state, so that the log needn't keep it, and hosts and backups can get it.
// Writes wait for it, so the state is a copy-on-write tree, whose Copy takes constant time.
func (s *shard) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return engine.SnapshotFunc(saved{s.values.Copy()}.write), nil
}

type saved struct{ values *btree.Map[string, string] }

// write writes one JSON value while Apply continues. See examples/kv for a format that needs less
// memory.
func (s saved) write(w io.Writer) error {
	state, err := s.encode()
	if err == nil {
		_, err = w.Write(state)
	}
	return err
}

// encode returns an array of keys and values in base64, since a JSON string can hold only UTF-8.
func (s saved) encode() ([]byte, error) {
	pairs := [][2][]byte{}
	for key, value := range s.values.Scan {
		pairs = append(pairs, [2][]byte{[]byte(key), []byte(value)})
	}
	return json.Marshal(pairs)
}

// decode reads the array that [saved.encode] writes, or the JSON object of an older snapshot.
func decode(state []byte) (map[string]string, error) {
	values := map[string]string{}
	if !bytes.HasPrefix(state, []byte("[")) {
		err := json.Unmarshal(state, &values)
		return values, err
	}
	var pairs [][2][]byte
	if err := json.Unmarshal(state, &pairs); err != nil {
		return nil, err
	}
	for _, pair := range pairs {
		values[string(pair[0])] = string(pair[1])
	}
	return values, nil
}

// Restore replaces the state by a copy.
func (s *shard) Restore(r io.Reader) error {
	state, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	values, err := decode(state)
	if err != nil {
		return err
	}
	var tree btree.Map[string, string]
	for key, value := range s.adopt(values) {
		tree.Set(key, value)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = tree
	return nil
}

// adopt gives this shard's number to keys from the backup of a deleted shard, so that they are
// found.
func (s *shard) adopt(values map[string]string) map[string]string {
	if s.group <= shards {
		return values
	}
	own := make(map[string]string, len(values))
	// All hosts must keep the same value if two keys become one, as @6/a and @06/a do.
	for _, key := range slices.Sorted(maps.Keys(values)) {
		name := key
		if n := number(key); n > shards && n != s.group {
			_, rest, _ := strings.Cut(key, "/")
			name = fmt.Sprintf("@%d/%s", s.group, rest)
		}
		own[name] = values[key]
	}
	return own
}

// store has all shards, of which this host serves those that it is a member of.
type store struct {
	host   *engine.Host
	nodes  []engine.Node      // all hosts
	shards sync.Map           // *shard by engine.GroupID; a new one when this host has left a group
	web    int                // host N serves HTTP on port web+N
	moving sync.Mutex         // orders the opening and deleting of shards that can move
	before engine.HostMetrics // when somebody typed busy
}

// number returns the number of a key's shard, from 1. All hosts must agree on that, for ever.
// A key such as @5/colour names a shard that was created later.
func number(key string) engine.GroupID {
	if prefix, _, found := strings.Cut(key, "/"); found && strings.HasPrefix(prefix, "@") {
		if n, err := strconv.ParseUint(prefix[1:], 10, 63); err == nil && n > shards {
			return engine.GroupID(n)
		}
	}
	return hashed(key)
}

func hashed(key string) engine.GroupID {
	h := fnv.New32a()
	h.Write([]byte(key))
	return engine.GroupID(h.Sum32()%shards) + 1
}

// member returns a shard, or nil unless this host is a member of its group.
func (s *store) member(group engine.GroupID) *shard {
	value, known := s.shards.Load(group)
	if _, open := s.host.Group(group); !known || !open {
		return nil
	}
	in := value.(*shard)
	m := in.raft.Membership()
	if _, member := m.Node(s.host.NodeID()); !member {
		return nil
	}
	return in
}

// of returns the shard of a key. Before keys could name a shard, all were stored by their hash.
// Such a key stays there, unless the shard that it names has it too.
func (s *store) of(ctx context.Context, key string) (*shard, error) {
	n := number(key)
	in := s.member(n)
	if n > shards {
		for _, candidate := range []*shard{in, s.member(hashed(key))} {
			if candidate == nil {
				continue
			}
			if _, found, err := candidate.read(ctx, key); found || err != nil {
				return candidate, err
			}
		}
	}
	if in == nil {
		return nil, fmt.Errorf("%s is in shard %d, which this host does not have", key, n)
	}
	return in, nil
}

// set writes a value. If a move or a failure hides the outcome, the pool finds it out.
func (s *store) set(ctx context.Context, key, value string) error {
	in, err := s.of(ctx, key)
	if err != nil {
		return err
	}
	_, err = in.pool.Do(ctx, []byte(key+"="+value))
	return err
}

func (s *store) get(ctx context.Context, key string) (string, error) {
	in, err := s.of(ctx, key)
	if err != nil {
		return "", err
	}
	value, _, err := in.read(ctx, key)
	return value, err
}

func (s *shard) read(ctx context.Context, key string) (value string, found bool, err error) {
	if _, err := s.raft.EnsureLinearizable(ctx); err != nil {
		return "", false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	value, found = s.values.Get(key)
	return value, found, nil
}

func main() {
	id := flag.Uint64("id", 1, "host `ID`: 1, 2 or 3, which have all shards at first, or 4")
	port := flag.Int("port", 7100, "host N listens on `port`+N")
	dir := flag.String("dir", "shards-data", "`directory` for the data of all hosts")
	web := flag.Int("http", 8100, "host N answers Prometheus and command millrace on `port`+N")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, engine.NodeID(*id), *port, *web, *dir, os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// stopGrace is how long commands and requests may continue when the host is told to stop.
const stopGrace = 2 * time.Second

// run runs a host until the input or ctx ends.
func run(ctx context.Context, id engine.NodeID, port, web int, dir string, in io.Reader, out io.Writer) error {
	s := &store{web: web}
	for n := engine.NodeID(1); n <= 4; n++ {
		s.nodes = append(s.nodes, engine.Node{ID: n, Address: fmt.Sprintf("127.0.0.1:%d", port+int(n))})
	}
	if id < 1 || int(id) > len(s.nodes) {
		return fmt.Errorf("host %d: want 1 to %d", id, len(s.nodes))
	}
	cfg := engine.HostConfig{Config: engine.Config{
		NodeID: id, ClusterID: "shards", Dir: fmt.Sprintf("%s/%d", dir, id), Listen: s.nodes[id-1].Address,
	}}
	// With Join, empty hosts form the shards only once all three have said that they have no data:
	// one that is down may have the keys. Host 4 must not join by itself, since it waits for a move.
	if id <= founders {
		for _, n := range s.nodes[:founders] {
			cfg.Join = append(cfg.Join, n.Address)
		}
		cfg.JoinExpect = founders
	}
	collector, registry := observe(&cfg)
	var err error
	if s.host, err = engine.OpenHost(cfg); err != nil {
		return err
	}
	defer s.host.Close()
	collector.Attach(s.host)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	work, abort := context.WithCancel(context.Background())
	defer abort()
	// Goroutine: cancels the work that still waits, so that it gets an answer; returns at once.
	context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, abort) })
	server, err := s.serve(work, registry)
	if err != nil {
		return err
	}
	defer func() {
		stop()
		shutDown(server)
	}()
	if err := s.open(ctx); ctx.Err() != nil {
		return nil // told to stop while it waited for the other hosts
	} else if err != nil {
		return err
	}
	fmt.Fprintf(out, "host %d is ready; type key=value, key, load, busy or move\n", id)
	lines := make(chan string)
	// Goroutine: reads the input, which no signal interrupts; ends with it, or with the process.
	go readLines(ctx, in, lines)
	for ctx.Err() == nil {
		select {
		case line, more := <-lines:
			if !more {
				return nil
			}
			s.execute(work, line, out)
		case <-ctx.Done():
		}
	}
	return nil
}

func readLines(ctx context.Context, in io.Reader, lines chan<- string) {
	defer close(lines)
	for scanner := bufio.NewScanner(in); scanner.Scan(); {
		select {
		case lines <- scanner.Text():
		case <-ctx.Done():
			return
		}
	}
}

// execute executes one line of the input.
func (s *store) execute(ctx context.Context, line string, out io.Writer) {
	if key, value, write := strings.Cut(line, "="); write {
		if err := s.set(ctx, key, value); err != nil {
			fmt.Fprintln(out, err)
		}
	} else if line == "busy" {
		fmt.Fprint(out, s.busy())
	} else if order, is := strings.CutPrefix(line, "create "); is {
		fmt.Fprintln(out, s.create(ctx, order))
	} else if order, is := strings.CutPrefix(line, "load "); is {
		// Goroutine: writes while further lines are read; ends when it is done, or with ctx.
		go func() { fmt.Fprintln(out, s.load(ctx, order)) }()
	} else if order, is := strings.CutPrefix(line, "move "); is {
		// Goroutine: moves a shard while further lines are read; ends when it is done, or with
		// ctx.
		go func() { fmt.Fprintln(out, s.move(ctx, order)) }()
	} else if value, err := s.get(ctx, line); err != nil {
		fmt.Fprintln(out, err)
	} else {
		fmt.Fprintf(out, "%s=%s\n", line, value)
	}
}
