package engine

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/engine/internal/nearmiss"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

type (
	logWithDamage struct{ Log }
	deadTransport struct{ Transport }

	offersDamage   struct{ logWithDamage }
	offersLiveness struct{ deadTransport }
)

func (offersDamage) OffersReports()   {}
func (offersLiveness) OffersReports() {}

func (logWithDamage) Damage() []wal.Damage { return []wal.Damage{{Group: 7}} }
func (deadTransport) Alive() error         { return os.ErrClosed }

// damageOf returns what a storage finds in the log.
func damageOf(t *testing.T, log Log) error {
	t.Helper()
	files, err := storage.Open(storage.Config{Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	return files.CheckDamage()
}

func TestOptionalMethodsReportHealth(t *testing.T) {
	if damageOf(t, offersDamage{logWithDamage{MemoryLog()}}) == nil {
		t.Error("no damage, want that of the custom log")
	}
	if err := live.TransportAlive(offersLiveness{}); !errors.Is(err, os.ErrClosed) {
		t.Errorf("%v, want the error of the custom transport", err)
	}
}

// TestOptionalMethodsWaitUntilOffered: a type may have a method of that name for its own purposes.
func TestOptionalMethodsWaitUntilOffered(t *testing.T) {
	if got := damageOf(t, logWithDamage{MemoryLog()}); got != nil {
		t.Errorf("damage %v of a log that does not offer it", got)
	}
	if err := live.TransportAlive(deadTransport{}); err != nil {
		t.Errorf("%v from a transport that does not offer it", err)
	}
	for _, wrapper := range []any{struct{ *wal.Log }{}, struct{ *netio.TCP }{}} {
		if _, has := reflect.TypeOf(wrapper).MethodByName("OffersReports"); has {
			t.Errorf("%T inherits OffersReports", wrapper)
		}
	}
}

type (
	embedsLog       struct{ Log }
	embedsGroupLog  struct{ GroupLog }
	embedsTransport struct{ Transport }
)

func (l embedsLog) Group(id GroupID, flushed func(uint64, error)) (GroupLog, codec.LogState, error) {
	group, state, err := l.Log.Group(id, flushed)
	return embedsGroupLog{group}, state, err
}

// TestOptionalMethodsAtOpen wants one warning for each wrapper, also from a host with two groups.
func TestOptionalMethodsAtOpen(t *testing.T) {
	for name, openAndClose := range map[string]func(Config) error{
		"node": func(cfg Config) error {
			r, err := Open(cfg, applies{})
			if err != nil {
				return err
			}
			return r.Close()
		},
		"host": func(cfg Config) error {
			h, err := OpenHost(HostConfig{Config: cfg})
			if err != nil {
				return err
			}
			_, first := h.Open(1, GroupConfig{}, applies{})
			_, second := h.Open(2, GroupConfig{}, applies{})
			return errors.Join(first, second, h.Close())
		},
	} {
		var said bytes.Buffer
		log := MemoryLog()
		err := openAndClose(Config{
			NodeID: 1, ClusterID: "test", Logger: slog.New(slog.NewTextHandler(&said, nil)), Log: embedsLog{log},
			Transport: embedsTransport{netio.NewNetwork().Transport(1, "test", log.Incarnation())},
		})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, wrapper := range []string{"embedsLog", "embedsGroupLog", "embedsTransport"} {
			if n := strings.Count(said.String(), "type=engine."+wrapper); n != 1 {
				t.Errorf("%s: %d warnings of %s, want 1:\n%s", name, n, wrapper, &said)
			}
		}
	}
}

// TestWithoutALogger is not parallel, since it replaces the default logger.
func TestWithoutALogger(t *testing.T) {
	var said bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&said, nil)))
	cfg := Config{Logger: plainLogger(nil)}
	if nearmiss.WarnOfTransport(struct{ *netio.TCP }{}, cfg.Logger); said.Len() > 0 {
		t.Errorf("a wrapper that hides nothing: %s", &said)
	}
	if nearmiss.WarnOfTransport(embedsTransport{&netio.TCP{}}, cfg.Logger); said.Len() == 0 {
		t.Error("no warning of a wrapper that hides methods")
	}

	said.Reset()
	node, err := Open(Config{NodeID: 1, ClusterID: "quiet", Log: MemoryLog(), Listen: "127.0.0.1:0"}, failsToApply{})
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, Node{ID: 1})); err != nil {
		t.Fatal(err)
	}
	if _, err := node.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, _ = node.Propose(t.Context(), []byte("x")) // stops the node
	<-node.Done()
	_ = node.Close() // returns why it stopped
	if !strings.Contains(said.String(), `level=ERROR msg="node stops"`) || strings.Contains(said.String(), "level=INFO") {
		t.Errorf("want the error and no info, got:\n%s", &said)
	}
}

type failsToApply struct{}

func (failsToApply) Apply([]Entry, []Result) error { return errors.New("broken") }

type applies struct{}

func (applies) Apply([]Entry, []Result) error { return nil }

// syncsWrongly is meant to be OnDisk.
type syncsWrongly struct{ applies }

func (syncsWrongly) Applied() (LogID, error) { return LogID{}, nil }
func (syncsWrongly) Sync() error             { return nil }

// TestOpenRefusesANearMiss before it creates anything.
func TestOpenRefusesANearMiss(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := Open(Config{NodeID: 1, ClusterID: "near", Dir: dir, Listen: "127.0.0.1:0"}, syncsWrongly{})
	if files, _ := os.ReadDir(dir); !errors.As(err, new(*ConfigError)) || len(files) > 0 {
		t.Errorf("%v, and %d files", err, len(files))
	}
}
