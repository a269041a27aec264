package engine

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

var parts = []part{logPart, groupLogPart, transportPart}

func TestDocListsOptionalMethods(t *testing.T) {
	docs := map[string]string{}
	_, files, _ := parseDir(t, "../codec/contract")
	for _, f := range files {
		eachType(f, func(spec *ast.TypeSpec, doc string) { docs[spec.Name.Name] = doc })
	}
	for _, p := range parts {
		table := ""
		for _, f := range p.features {
			table += fmt.Sprintf("\t%s\n\t    %s\n", strings.Join(f.methods, "\n\t"), f.without)
		}
		if !strings.Contains(docs[p.is.Name()]+"\n", "\n\n"+table+"\n") {
			t.Errorf("the comment of %s must have the table\n%s", p.is.Name(), table)
		}
	}
}

// TestOptionalMethodsAreListed fails for an interface that the table would not show: one that is
// missing from the list, or one that an assertion spells out.
func TestOptionalMethodsAreListed(t *testing.T) {
	features := slices.Concat(logPart.features, groupLogPart.features, transportPart.features)
	_, files, _ := parseDir(t, "internal/optional")
	for _, f := range files {
		eachType(f, func(spec *ast.TypeSpec, _ string) {
			if !slices.ContainsFunc(features, func(f feature) bool { return f.is.Name() == spec.Name.Name }) {
				t.Errorf("optional.%s is not listed in optional.go", spec.Name.Name)
			}
		})
	}
	for _, dir := range []string{".", "internal/host"} {
		_, files, _ := parseDir(t, dir)
		for _, f := range files {
			for n := range ast.Preorder(f) {
				assertion, ok := n.(*ast.TypeAssertExpr)
				if !ok || fmt.Sprint(assertion.X) == "err" {
					continue
				}
				if literal, ok := assertion.Type.(*ast.InterfaceType); ok {
					t.Errorf("%s asserts %v: name the interface in package optional", dir, types.ExprString(literal))
				}
			}
		}
	}
}

// TestOptionalMethodsOfTheDefaults notices a signature that changes in only one place.
func TestOptionalMethodsOfTheDefaults(t *testing.T) {
	for i, own := range []any{storage.FileLog{}, &wal.Group{}, located{}} {
		for _, f := range parts[i].features {
			if !reflect.TypeOf(own).Implements(f.is) {
				t.Errorf("%T lacks %v", own, f.methods)
			}
		}
	}
}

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
	if err := transportAlive(offersLiveness{}); !errors.Is(err, os.ErrClosed) {
		t.Errorf("%v, want the error of the custom transport", err)
	}
}

// TestOptionalMethodsWaitUntilOffered has types that are valid in 0.7, which called none of these.
func TestOptionalMethodsWaitUntilOffered(t *testing.T) {
	if got := damageOf(t, logWithDamage{MemoryLog()}); got != nil {
		t.Errorf("damage %v of a log that does not offer it", got)
	}
	if err := transportAlive(deadTransport{}); err != nil {
		t.Errorf("%v from a transport that does not offer it", err)
	}
	for _, wrapper := range []any{struct{ *wal.Log }{}, struct{ *netio.TCP }{}} {
		if _, has := reflect.TypeOf(wrapper).MethodByName("OffersReports"); has {
			t.Errorf("%T inherits %s", wrapper, optIn)
		}
	}
}

type (
	embedsLog       struct{ Log }
	embedsGroupLog  struct{ GroupLog }
	embedsTransport struct{ Transport }
	embedsFiles     struct{ storage.FileLog }
	listsHalf       struct{ Log }
	trimsOnPointer  struct{ GroupLog }
	connectsWrongly struct{ Transport }
	holdsFiles      struct {
		Log
		Held struct{ Files *wal.Log }
	}
)

func (listsHalf) Groups() []GroupID           { return nil }
func (*trimsOnPointer) Trim()                 {}
func (connectsWrongly) Connected(NodeID) bool { return true }

func (l embedsLog) Group(id GroupID, flushed func(uint64, error)) (GroupLog, codec.LogState, error) {
	group, state, err := l.Log.Group(id, flushed)
	return embedsGroupLog{group}, state, err
}

func TestOptionalMethodsNearlyMissed(t *testing.T) {
	inproc := netio.NewNetwork().Transport(1, "test", codec.Incarnation{1})
	defer inproc.Close()
	cycle := &embedsTransport{}
	cycle.Transport = cycle
	for _, c := range []struct {
		part   part
		value  any
		warned string
	}{
		{logPart, nil, ""},
		{logPart, MemoryLog(), ""},
		{logPart, embedsFiles{}, ""},
		{logPart, embedsLog{embedsLog{}}, ""}, // has the required methods only
		{groupLogPart, &wal.Group{}, ""},
		{groupLogPart, &wal.MemoryGroup{}, ""},
		{groupLogPart, &trimsOnPointer{}, ""},
		{transportPart, inproc, ""},
		{transportPart, &netio.TCP{}, ""},
		{transportPart, cycle, ""},
		{logPart, offersDamage{}, ""},
		{transportPart, offersLiveness{}, ""},
		{transportPart, struct{ *netio.TCP }{}, "there is no OffersReports(), so a node counts as alive"},
		{transportPart, embedsTransport{&netio.TCP{}}, "it hides Connected, CheckAddress, Where, CheckCertificate, Alive, Stats of the *netio.TCP that it wraps"},
		{logPart, embedsLog{MemoryLog()}, "it hides Groups, GroupsRemoved, HasGroup"},
		{logPart, &embedsLog{embedsLog{storage.FileLog{}}}, "AskSnapshots, FreeSpares, OnFullDisk"},
		{logPart, holdsFiles{}, "the *wal.Log that it wraps"},
		{logPart, listsHalf{}, "there is no GroupsRemoved() []codec.GroupID"},
		{groupLogPart, trimsOnPointer{}, "Trim has a pointer receiver"},
		{transportPart, connectsWrongly{}, "Connected does not have the signature Connected(codec.NodeID, codec.Lane) bool"},
		{transportPart, embedsTransport{inproc}, "Stats of the"},
	} {
		var said bytes.Buffer
		cfg := Config{Logger: slog.New(slog.NewTextHandler(&said, nil))}
		cfg.warnOfPart(c.part, c.value)
		if strings.Count(said.String(), "\n") != min(len(c.warned), 1) || !strings.Contains(said.String(), c.warned) {
			t.Errorf("%T: logged %q, want %q", c.value, &said, c.warned)
		}
	}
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
	if cfg.warnOfPart(transportPart, struct{ *netio.TCP }{}); said.Len() > 0 {
		t.Errorf("a wrapper that hides nothing: %s", &said)
	}
	if cfg.warnOfPart(transportPart, embedsTransport{&netio.TCP{}}); said.Len() == 0 {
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

// eachType calls visit with each type that a file declares, and the text of its comment.
func eachType(f *ast.File, visit func(s *ast.TypeSpec, doc string)) {
	for _, d := range f.Decls {
		if g, ok := d.(*ast.GenDecl); ok {
			for _, s := range g.Specs {
				if s, ok := s.(*ast.TypeSpec); ok {
					visit(s, g.Doc.Text()+s.Doc.Text())
				}
			}
		}
	}
}
