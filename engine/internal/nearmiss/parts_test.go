package nearmiss

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log/slog"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

var parts = []part{logPart, groupLogPart, transportPart}

func TestDocListsOptionalMethods(t *testing.T) {
	docs := map[string]string{}
	files := parseDir(t, "../..")
	for _, f := range files {
		eachType(f, func(spec *ast.TypeSpec, doc string) { docs[spec.Name.Name] = doc })
	}
	for _, p := range parts {
		table := ""
		for _, f := range p.features {
			table += fmt.Sprintf("\t%s\n\t    %s\n", strings.Join(f.methods, "\n\t"), f.without)
		}
		name := strings.TrimPrefix(nameOf(p.is), "engine.")
		if !strings.Contains(docs[name]+"\n", "\n\n"+table+"\n") {
			t.Errorf("the comment of %s must have the table\n%s", name, table)
		}
	}
}

// TestOptionalMethodsAreListed fails for an interface that the table would not show: one that is
// missing from the list, or one that an assertion spells out.
func TestOptionalMethodsAreListed(t *testing.T) {
	features := slices.Concat(logPart.features, groupLogPart.features, transportPart.features)
	files := parseDir(t, "../optional")
	for _, f := range files {
		eachType(f, func(spec *ast.TypeSpec, _ string) {
			if !slices.ContainsFunc(features, func(f feature) bool { return f.is.Name() == spec.Name.Name }) {
				t.Errorf("optional.%s is not listed in parts.go", spec.Name.Name)
			}
		})
	}
	for _, dir := range []string{"../..", "../host", "../live"} {
		files := parseDir(t, dir)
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
	for i, own := range []any{storage.FileLog{}, &wal.Group{}, reportingTCP{}} {
		for _, f := range parts[i].features {
			if !reflect.TypeOf(own).Implements(f.is) {
				t.Errorf("%T lacks %v", own, f.methods)
			}
		}
	}
}

type (
	embedsLog       struct{ contract.Log }
	embedsTransport struct{ contract.Transport }
	embedsFiles     struct{ storage.FileLog }
	listsHalf       struct{ contract.Log }
	trimsOnPointer  struct{ contract.GroupLog }
	connectsWrongly struct{ contract.Transport }
	holdsFiles      struct {
		contract.Log
		Held struct{ Files *wal.Log }
	}
)

func (listsHalf) Groups() []codec.GroupID           { return nil }
func (*trimsOnPointer) Trim()                       {}
func (connectsWrongly) Connected(codec.NodeID) bool { return true }

type (
	offersDamage   struct{ contract.Log }
	offersLiveness struct{ contract.Transport }
	reportingTCP   struct{ *netio.TCP }
	memoryLog      struct{ *wal.Memory }
)

func (offersDamage) Damage() []wal.Damage { return nil }
func (offersDamage) OffersReports()       {}
func (offersLiveness) Alive() error       { return nil }
func (offersLiveness) OffersReports()     {}
func (reportingTCP) OffersReports()       {}

func (l memoryLog) Group(id codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	return l.Memory.Group(id, flushed)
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
		{logPart, memoryLog{wal.NewMemory()}, ""},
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
		{logPart, embedsLog{memoryLog{wal.NewMemory()}}, "it hides Groups, GroupsRemoved, HasGroup"},
		{logPart, &embedsLog{embedsLog{storage.FileLog{}}}, "AskSnapshots, FreeSpares, OnFullDisk"},
		{logPart, holdsFiles{}, "the *wal.Log that it wraps"},
		{logPart, listsHalf{}, "there is no GroupsRemoved() []codec.GroupID"},
		{groupLogPart, trimsOnPointer{}, "Trim has a pointer receiver"},
		{transportPart, connectsWrongly{}, "Connected does not have the signature Connected(codec.NodeID, codec.Lane) bool"},
		{transportPart, embedsTransport{inproc}, "Stats of the"},
	} {
		var said bytes.Buffer
		c.part.warn(c.value, slog.New(slog.NewTextHandler(&said, nil)))
		if strings.Count(said.String(), "\n") != min(len(c.warned), 1) || !strings.Contains(said.String(), c.warned) {
			t.Errorf("%T: logged %q, want %q", c.value, &said, c.warned)
		}
	}
}

// parseDir returns the files of the package in a directory, without its tests.
func parseDir(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatal(dir, len(paths), err)
	}
	for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}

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
