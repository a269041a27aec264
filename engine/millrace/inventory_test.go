package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/loopback"
)

// tables is a single host whose groups come and go. Group 1 stands for the catalog.
type tables struct {
	*testing.T
	host   *engine.Host
	at     string
	backup string // an unused directory
	states sync.Map
}

// startTables calls onExport, unless that is nil, before the first export is sent.
func startTables(t *testing.T, onExport func(*tables)) *tables {
	address := loopback.Address(t)
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: 1, ClusterID: "tables", Dir: t.TempDir(), Listen: address, Join: []string{address}, SegmentBytes: 64 << 10,
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = host.Close() })
	s := &tables{T: t, host: host, backup: filepath.Join(t.TempDir(), "backup")}
	once := sync.OnceFunc(func() { onExport(s) })
	handler := admin.NewHost(host, admin.Config{})
	s.at = fake(t, "", func(w http.ResponseWriter, r *http.Request) {
		if onExport != nil && strings.HasSuffix(r.URL.Path, "/backup") {
			once()
		}
		handler.ServeHTTP(w, r)
	})
	s.create(1, "catalog")
	return s
}

// check does not end the test, since the server's goroutines call it too.
func (s *tables) check(err error) bool {
	s.Helper()
	if err != nil {
		s.Error(err)
	}
	return err == nil
}

func (s *tables) self() engine.Node { return engine.Node{ID: 1, Address: s.host.Addr()} }

func (s *tables) open(group engine.GroupID, founders ...engine.Node) *engine.Raft {
	state := new(lines)
	s.states.Store(group, state)
	r, err := s.host.Open(group, engine.GroupConfig{Founders: founders}, state)
	s.check(err)
	return r
}

func (s *tables) create(group engine.GroupID, row string) {
	s.open(group, s.self())
	s.put(group, row)
}

func (s *tables) put(group engine.GroupID, row string) {
	r, _ := s.host.Group(group)
	_ = r.Trigger().Elect() // saves the election timeout
	if _, err := r.WaitLeader(s.Context()); s.check(err) {
		_, err = r.Propose(s.Context(), []byte(row))
		s.check(err)
	}
}

func (s *tables) wantRows(group engine.GroupID, want string) {
	s.Helper()
	if state, _ := s.states.Load(group); fmt.Sprint(state) != want {
		s.Errorf("group %d has %q, want %q", group, state, want)
	}
}

// says runs a command, and checks its exit code and standard error.
func (s *tables) says(code int, want string, args ...string) {
	s.Helper()
	if _, says := millrace(s.T, code, append(args, "--at", s.at)...); !strings.Contains(says, want) {
		s.Errorf("millrace %v says %q, want %q", args, says, want)
	}
}

func wantGroups(t *testing.T, backup string, want ...engine.GroupID) {
	t.Helper()
	if got := groupsIn(backup); !slices.Equal(got, want) {
		t.Errorf("%s has the groups %d, want %d", backup, got, want)
	}
}

// TestBringBackADeletedGroup follows docs/groups.md. Each wrong attempt names that procedure.
func TestBringBackADeletedGroup(t *testing.T) {
	t.Parallel()
	s := startTables(t, nil)
	s.create(2, "precious")
	s.says(0, "", "backup", s.backup, "--group=all")
	s.put(1, "drop")
	s.check(s.host.Abandon(2))
	export := groupDir(s.backup, 2)
	s.says(exitUsage, bringBack, "restore", s.backup, "--group=all", "--force")
	s.says(exitUsage, bringBack, "restore", export, "--group=2")
	s.says(exitUsage, "without --group all", "restore", export, "--skip-deleted")
	s.wantRows(1, "catalog drop")
	s.says(0, bringBack, "restore", groupDir(s.backup, 1), "--group=1")

	s.open(2, s.self()) // as the restored catalog says
	s.says(exitUsage, bringBack, "restore", export, "--group=2", "--force")
	s.put(1, "more")
	before := s.backup + "-before"
	s.says(0, "group 2 is left out", "restore", s.backup, "--group=all", "--skip-deleted", "--save", before)
	wantGroups(t, before, 1)
	s.wantRows(1, "catalog")

	s.create(3, "new")
	s.says(0, "", "restore", export, "--group=3", "--force")
	s.wantRows(3, "precious")
}

// TestRestoreBesideLaterGroups is refused if a repeated ID is likely, unless that is accepted.
func TestRestoreBesideLaterGroups(t *testing.T) {
	t.Parallel()
	s := startTables(t, nil)
	s.says(0, "", "backup", s.backup, "--group=all")
	s.create(1_800_000_000, "with an ID from a clock")
	s.says(0, "", "restore", s.backup, "--group=all")
	s.check(s.open(2).Initialize(t.Context(), engine.NewMembership(s.self())))
	s.says(0, "may hand out [2] again", "restore", s.backup, "--group=all", "--check-ids=false")

	s.create(3, "counted")
	s.create(4, "dropped")
	s.check(s.host.Abandon(4))
	s.put(1, "later")
	s.says(exitUsage, "continues above 4", "restore", s.backup, "--group=all")
	s.says(exitUsage, "continues above 4", "restore", groupDir(s.backup, 1), "--group=1")
	s.wantRows(1, "catalog later")
	s.says(0, "group 3 is not in the backup", "restore", s.backup, "--group=all", "--check-ids=false")
	s.wantRows(1, "catalog")
	s.wantRows(3, "counted")
}

func TestBackupWhileAGroupIsCreated(t *testing.T) {
	t.Parallel()
	s := startTables(t, func(s *tables) { s.create(2, "new") })
	s.says(0, "", "backup", s.backup, "--group=all")
	wantGroups(t, s.backup, 1, 2)
	millrace(t, 0, "examine", s.backup)
	millrace(t, 0, "import", s.backup, t.TempDir(), "--cluster=copy", "--id=1", "--members=1="+s.host.Addr())

	// The saved catalog may be older than group 2, although the backup has both.
	s.says(exitUsage, "may hand out [2] again", "restore", s.backup, "--group=all")
	s.says(0, "[2] were created during the backup", "restore", s.backup, "--group=all", "--check-ids=false")
}

func TestCountedIDsBelowAFixedOne(t *testing.T) {
	t.Parallel()
	s := startTables(t, nil)
	s.create(1000, "fixed")
	s.says(0, "", "backup", s.backup, "--group=all")
	s.create(2, "counted")
	s.says(exitUsage, "may hand out [2] again", "restore", s.backup, "--group=all")
	s.check(s.host.Abandon(2)) // a new group with its ID would never get a leader
	s.says(exitUsage, "may hand out [2] again", "restore", s.backup, "--group=all")
}

// TestOnlyNewerIDsAreRefused: a backup of one group may be the catalog's too. IDs that were in use
// before it are no risk.
func TestOnlyNewerIDsAreRefused(t *testing.T) {
	t.Parallel()
	s := startTables(t, nil)
	alone, one := s.backup+"-alone", s.backup+"-one"
	s.says(0, "", "backup", alone)
	s.create(2, "kept")
	s.create(3, "dropped")
	s.check(s.host.Abandon(3))
	s.says(0, "", "backup", one, "--group=1")
	s.says(0, "", "backup", s.backup, "--group=all")
	s.says(0, "", "restore", one, "--group=1")
	s.says(0, "", "restore", s.backup, "--group=all")

	s.create(4, "newer")
	s.put(1, "four")
	s.says(exitUsage, "may hand out [4] again", "restore", one, "--group=1")
	s.says(exitUsage, "may hand out [2 3 4] again", "restore", alone, "--group=1")
	s.wantRows(1, "catalog four")

	s.check(os.Truncate(filepath.Join(one, olderFile), recordBytesMax+1))
	s.says(exitFailed, "exceeds the limit of", "restore", one, "--group=1")
}

// TestBackupThatMayLackAWholeGroup: a host refuses to list its groups, or enough hosts are down to
// hold one.
func TestBackupThatMayLackAWholeGroup(t *testing.T) {
	t.Parallel()
	const status = `{"cluster": "a", "group": 1, "node": 1, "role": "leader", "members": [{"id": 1}, {"id": 2}]}
		{"cluster": "a", "group": 2, "node": 1, "role": "leader", "members": [{"id": 1}, {"id": 3}]}`
	for want, list := range map[string]http.HandlerFunc{
		"the hosts [2 3] don't answer": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"open": [1, 2]}`) },
		"wrong token": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"error": "wrong token", "class": "refused"}`, http.StatusUnauthorized)
		},
	} {
		var says strings.Builder
		backup := filepath.Join(t.TempDir(), "backup")
		code := run([]string{"backup", backup, "--group=all", "--at", fake(t, status, list)}, io.Discard, &says)
		if code == 0 || exists(backup) || !strings.Contains(says.String(), want) {
			t.Errorf("exit code %d, %q, want no backup and %q", code, &says, want)
		}
	}
}

func TestRestoreOfAGroupThatMayHaveMoved(t *testing.T) {
	t.Parallel()
	s := startTables(t, nil)
	s.create(2, "rows")
	s.says(0, "", "backup", s.backup, "--group=2")
	s.check(s.host.Abandon(2))
	s.at += "," + fake(t, "no status", http.NotFound)
	s.says(exitUsage, "moved to hosts that are down", "restore", s.backup, "--group=2")
}

func TestBackupWhileAGroupComesAndGoes(t *testing.T) {
	t.Parallel()
	s := startTables(t, func(s *tables) {
		s.create(2, "brief")
		s.check(s.host.Abandon(2))
	})
	s.says(exitFailed, "group 2 was created and deleted", "backup", s.backup, "--group=all")
	if left, err := os.ReadDir(filepath.Dir(s.backup)); err != nil || len(left) > 0 {
		t.Errorf("it leaves %v, %v", left, err)
	}
}

func TestBackupIsKeptIfItsNameIsTaken(t *testing.T) {
	t.Parallel()
	for _, group := range []string{"1", "all"} {
		s := startTables(t, func(s *tables) { s.check(os.MkdirAll(filepath.Join(s.backup, "other"), 0o700)) })
		s.says(exitFailed, "complete and verified in "+s.backup, "backup", s.backup, "--group", group)
		kept, _ := filepath.Glob(s.backup + ".*.partial")
		if len(kept) != 1 {
			t.Fatalf("--group %s keeps %q, want one directory", group, kept)
		}
		s.check(errors.Join(os.RemoveAll(s.backup), os.Rename(kept[0], s.backup)))
		millrace(t, 0, "examine", s.backup)
	}
}

// TestBackupBesideABusyHost: a group that has moved there does not pass for a deleted one.
func TestBackupBesideABusyHost(t *testing.T) {
	t.Parallel()
	left := fake(t, `{"cluster": "a", "group": 2, "node": 1, "role": "learner"}`, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"open": [2], "reopened": [2]}`)
	})
	busy := fake(t, "no status", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"open": [2]}`) })
	_, says := millrace(t, exitFailed, "backup", t.TempDir(), "--group=all", "--timeout=1ms", "--at", left+","+busy)
	if !strings.Contains(says, "group 2: gave up") {
		t.Errorf("backup says %q, want an attempt to save group 2", says)
	}
}
