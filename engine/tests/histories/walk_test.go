package histories

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// The audit reads unexported fields of a dozen packages. Reflection spares them an accessor each,
// and the public ones an exported name.

// unvisited are the fields that a walker does not follow.
var unvisited = []string{
	// An idle log keeps its cache; see [audit.inspectCache].
	"wal.Log.recent", "wal.Group.part",
	// These are large, and borrow nothing.
	"wal.Log.catalog", "wal.Group.held",
	"session.Table.sessions", "session.Table.root", "session.Table.oldest", "session.Table.recent", "session.Table.left",
	// A pool is audited together with its own member.
	"engine.pooledSession.pool",
}

// object is a struct within a node.
type object struct {
	// name is that of its type, and holder that of the field in which it was found.
	name, holder string
	value        reflect.Value
}

// field returns the field at a path such as "mail.bytes".
func (o object) field(path string) reflect.Value {
	v := o.value
	for name := range strings.SplitSeq(path, ".") {
		if v = reflect.Indirect(v).FieldByName(name); !v.IsValid() {
			panic(fmt.Sprintf("BUG: %s has no field %s; update borrowed_test.go", o.name, path))
		}
	}
	return v
}

func (o object) amount(path string) int64 { return amountOf(o.field(path)) }

// amountOf returns the value of a number, the length of a collection, or 1 for anything else that is set.
func amountOf(v reflect.Value) (n int64) {
	switch kind := v.Kind(); {
	case v.CanInt():
		return v.Int()
	case kind == reflect.Slice || kind == reflect.Map || kind == reflect.Chan:
		return int64(v.Len())
	case kind == reflect.Array:
		for i := range v.Len() {
			n += amountOf(v.Index(i))
		}
	case v.Type().PkgPath() == "sync/atomic":
		return amountOf(v.FieldByName("v"))
	case v.Type().PkgPath() == "container/list":
		return amountOf(v.FieldByName("len"))
	case v.Type() == reflect.TypeFor[sync.Map]():
		for range (*sync.Map)(v.Addr().UnsafePointer()).Range {
			n++
		}
	case !v.IsZero():
		return 1
	}
	return n
}

// walker calls inspect for the structs that can be reached from its roots. It follows each pointer once.
type walker struct {
	inspect func(object)
	visited map[pointer]bool
}

// shapes caches [shapeOf] for all walkers, since a run has hundreds of them.
var shapes sync.Map

// pointer includes the type, since a struct has the same address as its first field.
type pointer struct {
	to      reflect.Type
	address uintptr
}

// shape has the name of a struct type, and those of its fields. A field to skip has an empty name.
type shape struct {
	name   string
	fields []string
}

func newWalker(inspect func(object)) *walker {
	return &walker{inspect: inspect, visited: map[pointer]bool{}}
}

func (w *walker) walk(roots ...any) {
	for _, root := range roots {
		w.visit(reflect.ValueOf(root), "the test")
	}
}

func (w *walker) hasVisited(root any) bool { return w.visited[pointerOf(reflect.ValueOf(root))] }

func pointerOf(v reflect.Value) pointer { return pointer{v.Type().Elem(), v.Pointer()} }

func (w *walker) visit(v reflect.Value, holder string) {
	switch v.Kind() {
	case reflect.Pointer:
		if p := pointerOf(v); !v.IsNil() && !w.visited[p] {
			w.visited[p] = true
			w.visit(v.Elem(), holder)
		}
	case reflect.Interface:
		w.visit(v.Elem(), holder)
	case reflect.Slice, reflect.Array, reflect.Map:
		if isPlainData(v.Type()) {
			return
		}
		for _, element := range v.Seq2() {
			w.visit(element, holder)
		}
	case reflect.Struct:
		w.visitStruct(v, holder)
	}
}

func (w *walker) visitStruct(v reflect.Value, holder string) {
	cached, ok := shapes.Load(v.Type())
	if !ok {
		cached, _ = shapes.LoadOrStore(v.Type(), shapeOf(v.Type()))
	}
	s := cached.(shape)
	if s.name == "atomic.Pointer" {
		target := v.Type().Field(0).Type.Elem().Elem() // the first field is a [0]*T
		w.visit(reflect.NewAt(target, v.FieldByName("v").UnsafePointer()), holder)
		return
	}
	w.inspect(object{s.name, holder, v})
	for i, name := range s.fields {
		if name != "" {
			w.visit(v.Field(i), name)
		}
	}
}

func shapeOf(t reflect.Type) (s shape) {
	s.name, _, _ = strings.Cut(t.String(), "[")
	folder, isOurs := strings.CutPrefix(t.PkgPath(), "github.com/millrace/millrace/")
	if !isOurs {
		return s
	}
	// The test's own types lead to other nodes, so follow only the parts that they wrap.
	isOfTest := slices.Contains([]string{"engine/tests/histories", "internal/site", "wal/vfs"}, folder)
	for f := range t.Fields() {
		name := s.name + "." + f.Name
		if (isOfTest && !f.Anonymous) || isPlainData(f.Type) || slices.Contains(unvisited, name) {
			name = ""
		}
		s.fields = append(s.fields, name)
	}
	return s
}

// isPlainData reports whether a type has only numbers, strings and the values of package codec.
func isPlainData(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return isPlainData(t.Elem())
	case reflect.Struct, reflect.Interface:
		return strings.HasSuffix(t.PkgPath(), "/codec")
	}
	return true
}
