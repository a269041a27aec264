package portable

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
)

// hostArgument, a directory and a backend are the arguments that make this program a host.
const hostArgument = "host"

const groups = 3

func TestMain(m *testing.M) {
	if len(os.Args) != 4 || os.Args[1] != hostArgument {
		testbed.Main(m)
		return
	}
	if err := runHost(os.Args[2], wal.Backend(os.Args[3])); err != nil {
		fmt.Println("error:", err)
		os.Exit(1)
	}
}

// sequence is a state machine that accepts only the next command of its group.
type sequence struct {
	group engine.GroupID
	last  atomic.Int64
}

// command has both kinds of line ends, and is long enough to fill segments soon.
func (s *sequence) command(n int64) []byte {
	return []byte(strings.Repeat(fmt.Sprintf("%d %d\r\n\n", s.group, n), 300))
}

func (s *sequence) Apply(entries []engine.Entry, _ []engine.Result) error {
	for _, e := range entries {
		if n := s.last.Add(1); !bytes.Equal(e.Data, s.command(n)) {
			return fmt.Errorf("command %d of group %d is %.20q", n, s.group, e.Data)
		}
	}
	return nil
}

type source struct{ *bytes.Reader }

func (source) Close() error { return nil }

func (s *sequence) Snapshot() (engine.SnapshotSource, error) {
	return source{bytes.NewReader(s.command(s.last.Load()))}, nil
}

func (s *sequence) Restore(r io.Reader) error {
	state, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	var group, n int64
	if _, err := fmt.Sscan(string(state), &group, &n); err != nil || !bytes.Equal(state, s.command(n)) {
		return fmt.Errorf("the snapshot of group %d is %.20q", s.group, state)
	}
	s.last.Store(n)
	return nil
}

// runHost writes to its groups in turn until standard input ends. It prints "has GROUP N" for each
// group that it has opened, "acked GROUP N" for each write, and "purged" once every group has
// dropped entries that this process wrote, so that the next one needs this one's snapshots.
func runHost(dir string, backend wal.Backend) (err error) {
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "portable", Dir: dir,
		Listen: "127.0.0.1:0", WALBackend: backend, SegmentBytes: 64 << 10,
		ElectionTimeoutMin: 200 * time.Millisecond, // each group waits that long after a kill
	}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, host.Close()) }()
	var members []*member
	for group := range engine.GroupID(groups) {
		m, err := openMember(host, group+1)
		if err != nil {
			return err
		}
		members = append(members, m)
	}
	var ended atomic.Bool
	go func() { // ends with standard input
		_, _ = io.Copy(io.Discard, os.Stdin)
		ended.Store(true)
	}()
	for !ended.Load() {
		purged := true
		for _, m := range members {
			n := m.state.last.Load() + 1
			if _, err := m.Propose(context.Background(), m.state.command(n)); err != nil {
				return err
			}
			fmt.Println("acked", m.state.group, n)
			purged = purged && m.Metrics().Purged.Index > m.began+40
		}
		if purged {
			fmt.Println("purged")
		}
	}
	return nil
}

type member struct {
	*engine.Raft
	state *sequence
	began engine.Index
}

func openMember(host *engine.Host, group engine.GroupID) (*member, error) {
	state := &sequence{group: group}
	r, err := host.Open(group, engine.GroupConfig{
		Snapshot: engine.SnapshotPolicy{Entries: 20},
		Keep:     engine.LogKeep{Entries: 5, Bytes: 1},
	}, state)
	if err != nil {
		return nil, err
	}
	err = r.Initialize(context.Background(), engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()}))
	if err != nil && !errors.Is(err, engine.ErrInitialized) {
		return nil, err
	}
	if _, err := r.WaitLeader(context.Background()); err != nil {
		return nil, err
	}
	if _, err := r.EnsureLinearizable(context.Background()); err != nil {
		return nil, err
	}
	fmt.Println("has", group, state.last.Load())
	return &member{Raft: r, state: state, began: r.Metrics().Applied}, nil
}
