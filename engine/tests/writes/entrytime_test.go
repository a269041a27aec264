package writes

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

// queue is a state machine as a user may write it, without a clock, ticks or retries of its own:
// jobs that workers take for a while.
//
//	add JOB
//	take WORKER   the answer is a job, which is the worker's until the lease ends
//	done JOB
type queue struct {
	lease time.Duration
	mu    sync.Mutex
	State queueState
}

type queueState struct {
	Waiting []string
	Taken   []lease // oldest first
	Log     []string
	Newest  time.Time
}

type lease struct {
	Job, Worker string
	Ends        time.Time
}

func (q *queue) expire(now time.Time) {
	s := &q.State
	if now.Before(s.Newest) {
		s.Log = append(s.Log, "BACK")
	}
	s.Newest = now
	for len(s.Taken) > 0 && !now.Before(s.Taken[0].Ends) {
		s.Waiting = append(s.Waiting, s.Taken[0].Job)
		s.Log = append(s.Log, s.Taken[0].Job+" expired "+now.Format("05.000"))
		s.Taken = s.Taken[1:]
	}
}

func (q *queue) Apply(entries []engine.Entry, results []engine.Result) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := &q.State
	for i, e := range entries {
		q.expire(e.Time)
		do, what, _ := strings.Cut(string(e.Data), " ")
		switch {
		case do == "add":
			s.Waiting = append(s.Waiting, what)
		case do == "take" && len(s.Waiting) > 0:
			results[i].Data = []byte(s.Waiting[0])
			s.Taken = append(s.Taken, lease{s.Waiting[0], what, e.Time.Add(q.lease)})
			s.Waiting = s.Waiting[1:]
		case do == "done":
			s.Taken = slices.DeleteFunc(s.Taken, func(l lease) bool { return l.Job == what })
		}
		s.Log = append(s.Log, string(e.Data)+" "+e.Time.Format("05.000"))
	}
	return nil
}

func (q *queue) Tick(e engine.Entry) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.expire(e.Time)
	return nil
}

func (q *queue) Snapshot() (engine.SnapshotSource, error) {
	b, err := json.Marshal(&q.State)
	return bufferSource{bytes.NewBuffer(b)}, err
}

type bufferSource struct{ *bytes.Buffer }

func (bufferSource) Close() error { return nil }

func (q *queue) Restore(r io.Reader) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.State = queueState{}
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, &q.State)
}

func (q *queue) state() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	b, _ := json.Marshal(&q.State)
	return string(b)
}

// newQueues returns a cluster whose state machines are queues, and those of the running nodes.
func newQueues(t *testing.T, o testbed.Options, lease time.Duration) (*testbed.Cluster, map[engine.NodeID]*queue) {
	queues := map[engine.NodeID]*queue{}
	o.Machine = func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
		queues[id] = &queue{lease: lease}
		return queues[id], testbed.NewRegister()
	}
	o.Adjust = func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.EntryTime = lease / 10
	}
	return testbed.Start(t, o), queues
}

// TestDeadlinesPassInAQuietCluster: a job whose worker is gone becomes free although nobody writes,
// at the same time on all nodes, also on those that have read it from a log or a snapshot, and
// under the next leader.
func TestDeadlinesPassInAQuietCluster(t *testing.T) {
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		lease := 10 * time.Second
		if o.TCP {
			lease = 300 * time.Millisecond
		}
		c, queues := newQueues(t, o, lease)
		agree := func(about string) {
			t.Helper()
			testbed.Until(t, about, func() bool {
				states := map[string]bool{}
				for _, q := range queues {
					states[q.state()] = true
				}
				return len(states) == 1
			})
		}
		expired := func(times int) {
			t.Helper()
			for id, q := range queues {
				testbed.Until(t, "an expired lease", func() bool { return strings.Count(q.state(), "job expired") == times })
				if strings.Contains(q.state(), "BACK") {
					t.Errorf("on node %d, time went back: %s", id, q.state())
				}
			}
			agree("equal states after a lease expired")
		}
		c.Propose("add job")
		began := time.Now()
		if r := c.Propose("take worker 1"); string(r.Data) != "job" {
			t.Fatalf("took %q", r.Data)
		}
		if r := c.Propose("take worker 2"); r.Data != nil {
			t.Fatalf("took %q, which has a worker", r.Data)
		}
		expired(1)
		if passed := time.Since(began); passed < lease || !o.TCP && passed > lease*12/10 {
			t.Errorf("the lease of %v expired after %v", lease, passed)
		}
		c.Propose("take worker 2")
		leader := c.Leader()
		next := c.Others(leader.NodeID())[0]
		c.Snapshot(next)
		c.Close(next)
		if o.Memory {
			return
		}
		c.Open(next)
		if _, err := c.Nodes[next].WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := leader.TransferLeadership(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		expired(2)
	})
}

// TestImportKeepsTheTime: entries behind an imported state are not earlier than those in it, even
// if the clock of the old cluster was ahead.
func TestImportKeepsTheTime(t *testing.T) {
	t.Parallel()
	began, ahead := time.Now(), atomic.Int64{}
	cfg := engine.Config{NodeID: 1, ClusterID: "old", Dir: filepath.Join(t.TempDir(), "old"), Listen: loopback.Address(t), EntryTime: time.Minute}
	cfg.Clock = func() time.Duration { return time.Since(began) + time.Duration(ahead.Load()) }
	write := func(cfg engine.Config, imported bool) (*engine.Raft, *queue) {
		t.Helper()
		q := new(queue)
		r, err := engine.Open(cfg, q)
		if err != nil {
			t.Fatal(err)
		}
		ahead.Store(int64(time.Hour)) // before it leads, since a leader would take that for a pause
		if !imported {
			if err := r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: cfg.Listen})); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := r.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Propose(t.Context(), []byte("add job")); err != nil {
			t.Fatal(err)
		}
		return r, q
	}
	r, q := write(cfg, false)
	export := filepath.Join(t.TempDir(), "export")
	if _, err := r.Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	exported := q.State.Newest
	cfg.ClusterID, cfg.Dir, cfg.Clock = "new", filepath.Join(t.TempDir(), "new"), nil
	if err := engine.Import(cfg, export, engine.NewMembership(engine.Node{ID: 1, Address: cfg.Listen})); err != nil {
		t.Fatal(err)
	}
	r, q = write(cfg, true)
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if now := q.State.Newest; exported.Before(began.Add(time.Hour-time.Second)) || now.Before(exported) || len(q.State.Waiting) != 2 {
		t.Errorf("at %v, the old cluster had time %v, and the new one %v with the jobs %v", began, exported, now, q.State.Waiting)
	}
}
