package membership

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal"
)

// emptyNode is a lone node, or group 1 of a host, with an empty disk.
type emptyNode struct {
	*engine.Raft
	host    *engine.Host
	process io.Closer
}

// openUnnamed opens a node with a generated ID. Its election timeout is far below the pause between
// two dials.
func openUnnamed(t *testing.T, m *site.Machine, hosted bool) emptyNode {
	cfg := engine.Config{ElectionTimeoutMin: 50 * time.Millisecond, HeartbeatInterval: 10 * time.Millisecond}
	return openEmpty(t, m, hosted, cfg, testbed.NewRegister())
}

func openEmpty(t *testing.T, m *site.Machine, hosted bool, cfg engine.Config, sm engine.StateMachine) (n emptyNode) {
	cfg.ClusterID, cfg.Dir = "test", cmp.Or(cfg.Dir, t.TempDir())
	cfg.Listen = fmt.Sprint("127.0.0.1:", 7000+m.ID)
	var err error
	if !hosted {
		n.Raft, err = testbed.OpenOn(m, cfg, sm)
		n.process = n.Raft
	} else if n.host, err = testbed.OpenHostOn(m, cfg); err == nil {
		n.Raft, err = n.host.Open(1, engine.GroupConfig{}, sm)
		n.process = n.host
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.process.Close() })
	return n
}

func initializeAlone(t *testing.T, r *engine.Raft) error {
	return r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: r.NodeID(), Address: r.Addr()}))
}

// growAndClose forms a cluster on the first node, adds the second, and closes the first.
func growAndClose(t *testing.T, first, second emptyNode) {
	if err := errors.Join(
		initializeAlone(t, first.Raft),
		testbed.Err(first.WaitLeader(t.Context())),
		testbed.Err(first.ChangeMembership(t.Context(), engine.AddVoter(engine.Node{ID: second.NodeID(), Address: second.Addr()}))),
		first.process.Close(),
	); err != nil {
		t.Fatal(err)
	}
}

func TestFirstNodeThatLostItsDiskFormsNoSecondCluster(t *testing.T) {
	for _, hosted := range []bool{false, true} {
		t.Run(fmt.Sprint("hosted=", hosted), func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				s := site.New(t, testbed.Nearby)
				first, second := openUnnamed(t, s.Machine(1), hosted), openUnnamed(t, s.Machine(2), hosted)
				growAndClose(t, first, second)
				<-time.After(30 * time.Second)

				first = openUnnamed(t, s.Machine(1), hosted)
				for range 20 {
					if err := initializeAlone(t, first.Raft); !errors.Is(err, engine.ErrInitialized) || !strings.Contains(err.Error(), second.Addr()) {
						t.Fatalf("got %v, want a refusal that names the other member", err)
					}
					<-time.After(700 * time.Millisecond)
				}

				if err := second.process.Close(); err != nil {
					t.Fatal(err)
				}
				<-time.After(4 * time.Second)
				if err := initializeAlone(t, first.Raft); err != nil {
					t.Errorf("after the old cluster has stopped: %v", err)
				}
			})
		})
	}
}

// slowDatabase is an empty state on disk that opens once ready has a value.
type slowDatabase struct {
	*testbed.DiskRegister
	ready <-chan time.Time
}

func (d slowDatabase) Applied() (engine.LogID, error) {
	<-d.ready
	return engine.LogID{}, nil
}

func TestSlowOpenFormsNoSecondCluster(t *testing.T) {
	for _, hosted := range []bool{false, true} {
		for _, id := range []engine.NodeID{0, 1} {
			t.Run(fmt.Sprint("hosted=", hosted, ",id=", id), func(t *testing.T) {
				testbed.Virtually(t, func(t *testing.T) {
					s, cfg := site.New(t, testbed.Nearby), engine.Config{NodeID: id}
					growAndClose(t, openEmpty(t, s.Machine(1), hosted, cfg, testbed.NewRegister()), openUnnamed(t, s.Machine(2), hosted))
					<-time.After(30 * time.Second)

					slow := slowDatabase{testbed.NewDiskRegister(&testbed.RegisterDisk{}), time.After(2 * time.Second)}
					err := initializeAlone(t, openEmpty(t, s.Machine(1), hosted, cfg, slow).Raft)
					if _, rejected := errors.AsType[*engine.IncarnationError](err); !rejected && !errors.Is(err, engine.ErrInitialized) {
						t.Errorf("got %v, want a refusal", err)
					}
				})
			})
		}
	}
}

func TestRunningHostCreatesGroupsWithoutWaiting(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		n := openUnnamed(t, site.New(t, testbed.Nearby).Machine(1), true)
		<-time.After(time.Second)
		began := time.Now()
		for id := engine.GroupID(2); id < 7; id++ {
			group, err := n.host.Open(id, engine.GroupConfig{}, testbed.NewRegister())
			if err == nil {
				err = errors.Join(initializeAlone(t, group), group.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took >= time.Second {
			t.Errorf("creating and closing five groups took %v, want no wait", took)
		}
	})
}

func TestReplacementHostCreatesGroupsWhileItsPredecessorIsDialed(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		s := site.New(t, testbed.Nearby)
		host, other := openUnnamed(t, s.Machine(1), true), openUnnamed(t, s.Machine(2), true)
		if err := errors.Join(
			initializeAlone(t, host.Raft),
			initializeAlone(t, other.Raft),
			testbed.Err(other.WaitLeader(t.Context())),
			testbed.Err(other.ChangeMembership(t.Context(), engine.AddLearner(engine.Node{ID: 7, Address: host.Addr()}))),
		); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * time.Second)
		group, err := host.host.Open(2, engine.GroupConfig{}, testbed.NewRegister())
		if err == nil {
			err = initializeAlone(t, group)
		}
		if err != nil {
			t.Error(err)
		}
	})
}

// Programs choose large IDs too, for example from an IPv4 address and a counter.
func TestFixedIDThatLooksGeneratedIsNotRefused(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		s := site.New(t, testbed.Nearby)
		other := openUnnamed(t, s.Machine(2), false)
		cfg := engine.Config{NodeID: other.NodeID() ^ 1, ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:7001"}
		fixed, err := testbed.OpenOn(s.Machine(1), cfg, testbed.NewRegister())
		if err != nil {
			t.Fatal(err)
		}
		defer fixed.Close()
		if err := errors.Join(
			initializeAlone(t, other.Raft),
			testbed.Err(other.WaitLeader(t.Context())),
			testbed.Err(other.ChangeMembership(t.Context(), engine.AddLearner(engine.Node{ID: 7, Address: fixed.Addr()}))),
		); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * time.Second)
		if err := initializeAlone(t, fixed); err != nil {
			t.Error(err)
		}
	})
}

func TestStartWithAnIDExplainsTheGeneratedOne(t *testing.T) {
	t.Parallel()
	cfg := engine.Config{ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	r, err := engine.Open(cfg, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.NodeID = 2
	for _, err := range []error{
		testbed.Err(engine.Open(cfg, testbed.NewRegister())),
		testbed.Err(engine.OpenHost(engine.HostConfig{Config: cfg})),
	} {
		text := fmt.Sprint(err)
		if !errors.Is(err, wal.ErrIdentity) || !strings.Contains(text, fmt.Sprint("generated ID ", r.NodeID())) || !strings.HasSuffix(text, "delete the directory") {
			t.Errorf("got %v, want the cause and the remedy", err)
		}
	}
}

// The advice to delete a directory would be dangerous for that of another node or cluster.
func TestOtherWrongDirectoriesGetNoAdviceToDelete(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		first, second engine.NodeID
		cluster       string
	}{
		"a fixed ID":                 {1, 2, "test"},
		"another cluster":            {0, 2, "other"},
		"another cluster, and no ID": {0, 0, "other"},
	} {
		cfg := engine.Config{ClusterID: "test", NodeID: test.first, Dir: t.TempDir(), Listen: "127.0.0.1:0"}
		r, err := engine.Open(cfg, testbed.NewRegister())
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		cfg.NodeID, cfg.ClusterID = test.second, test.cluster
		if _, err = engine.Open(cfg, testbed.NewRegister()); !errors.Is(err, wal.ErrIdentity) || strings.Contains(err.Error(), "delete") {
			t.Errorf("%s: got %v, want ErrIdentity without that advice", name, err)
		}
	}
}

func TestOnlyARefusalForALostDiskWarns(t *testing.T) {
	const warning = `level=WARN msg="Initialize was refused`
	for _, hosted := range []bool{false, true} {
		for id, remedy := range map[engine.NodeID]string{0: "stop all old nodes", 1: "a new ID and an empty directory"} {
			for _, delay := range []time.Duration{0, 2 * time.Second} {
				t.Run(fmt.Sprint("hosted=", hosted, ",id=", id, ",delay=", delay), func(t *testing.T) {
					testbed.Virtually(t, func(t *testing.T) {
						var lines testbed.LogLines
						s := site.New(t, testbed.Nearby)
						cfg := engine.Config{NodeID: id, Dir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&lines, nil))}
						open := func() emptyNode {
							n := openEmpty(t, s.Machine(1), hosted, cfg, testbed.NewRegister())
							<-time.After(delay)
							return n
						}
						growAndClose(t, open(), openUnnamed(t, s.Machine(2), hosted))

						restarted := open()
						if err := initializeAlone(t, restarted.Raft); !errors.Is(err, engine.ErrInitialized) || lines.Count(warning) > 0 {
							t.Fatalf("after a restart: %v and %d warnings, want ErrInitialized and none", err, lines.Count(warning))
						}
						if err := restarted.process.Close(); err != nil {
							t.Fatal(err)
						}

						cfg.Dir = t.TempDir()
						lost := open()
						for calls := 1; calls <= 2; calls++ {
							if err := initializeAlone(t, lost.Raft); err == nil || lines.Count(warning) != calls || lines.Count(remedy) != calls {
								t.Fatalf("call %d: %v and %d warnings, want each refusal logged with its remedy", calls, err, lines.Count(warning))
							}
						}
					})
				})
			}
		}
	}
}
