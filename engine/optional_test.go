package engine

import (
	"errors"
	"fmt"
	"go/ast"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/wal"
)

var parts = []part{logPart, groupLogPart, transportPart}

func TestDocListsOptionalMethods(t *testing.T) {
	table := "//\n"
	for _, p := range parts {
		table += fmt.Sprintf("//\t%s\n", p.is.Name())
		for _, f := range p.features {
			table += fmt.Sprintf("//\t  %s\n//\t      %s\n", strings.Join(f.methods, "\n//\t  "), f.without)
		}
	}
	table += "//\n"
	doc, err := os.ReadFile("doc.go")
	if err != nil || !strings.Contains(string(doc), table) {
		t.Errorf("doc.go (error: %v) must have the table\n%s", err, table)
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
					t.Errorf("%s asserts %v: name the interface in package optional", dir, fieldsOf(&ast.TypeSpec{Type: literal}))
				}
			}
		}
	}
}

// TestOptionalMethodsOfTheDefaults notices a signature that changes in only one place.
func TestOptionalMethodsOfTheDefaults(t *testing.T) {
	for i, own := range []any{fileLog{}, &wal.Group{}, located{}} {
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
)

func (logWithDamage) Damage() []wal.Damage { return []wal.Damage{{Group: 7}} }
func (deadTransport) Alive() error         { return os.ErrClosed }

func TestOptionalMethodsReportHealth(t *testing.T) {
	if got := (&Host{log: logWithDamage{}}).damage(); len(got) != 1 {
		t.Errorf("damage %v, want that of the custom log", got)
	}
	if err := transportAlive(deadTransport{}); !errors.Is(err, os.ErrClosed) {
		t.Errorf("%v, want the error of the custom transport", err)
	}
}
