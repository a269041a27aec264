package histories

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/engine"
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
		v = reflect.Indirect(v)
		index, exists := shapeOf(v.Type()).indexes[name]
		if !exists {
			panic(fmt.Sprintf("BUG: %s has no field %s; update borrowed_test.go", o.name, path))
		}
		v = v.FieldByIndex(index)
	}
	return v
}

func (o object) amount(path string) int64 { return amountOf(o.field(path)) }

// amountOf returns the value of a number, the length of a collection, or 1 for anything else that
// is set.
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

// walker calls inspect for the audited structs that can be reached from its roots. It follows each
// pointer once.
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

// shape describes a struct type. A seed visits structs by the hundred thousand, so everything that
// follows from the type is computed only once.
type shape struct {
	name      string
	isAudited bool
	// followed has the fields that may lead to an audited struct.
	followed []followedField
	// indexes replaces [reflect.Value.FieldByName], which searches all fields.
	indexes map[string][]int
}

type followedField struct {
	index int
	// holder is the name of the field, after that of its struct.
	holder string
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
		if v.IsNil() {
			return
		}
		if p := pointerOf(v); !w.visited[p] {
			w.visited[p] = true
			w.visit(v.Elem(), holder)
		}
	case reflect.Interface:
		w.visit(v.Elem(), holder)
	case reflect.Slice, reflect.Array:
		if v.Len() == 0 || isPlainData(v.Type()) {
			return
		}
		for i := range v.Len() {
			w.visit(v.Index(i), holder)
		}
	case reflect.Map:
		if v.Len() == 0 || isPlainData(v.Type()) {
			return
		}
		for entries := v.MapRange(); entries.Next(); {
			w.visit(entries.Value(), holder)
		}
	case reflect.Struct:
		w.visitStruct(v, holder)
	}
}

func (w *walker) visitStruct(v reflect.Value, holder string) {
	s := shapeOf(v.Type())
	if s.name == atomicPointer {
		target := v.Type().Field(0).Type.Elem().Elem() // the first field is a [0]*T
		w.visit(reflect.NewAt(target, v.FieldByIndex(s.indexes["v"]).UnsafePointer()), holder)
		return
	}
	if s.isAudited {
		w.inspect(object{s.name, holder, v})
	}
	for _, f := range s.followed {
		w.visit(v.Field(f.index), f.holder)
	}
}

const atomicPointer = "atomic.Pointer"

func nameOf(t reflect.Type) string {
	name, _, _ := strings.Cut(t.String(), "[")
	return name
}

func shapeOf(t reflect.Type) *shape {
	if cached, ok := shapes.Load(t); ok {
		return cached.(*shape)
	}
	s := &shape{name: nameOf(t), indexes: map[string][]int{}}
	s.isAudited = slices.Contains(auditedTypes, s.name)
	for _, f := range reflect.VisibleFields(t) {
		s.indexes[f.Name] = f.Index
	}
	for _, f := range openFields(t) {
		if mayLeadToAudit(f.Type, map[reflect.Type]bool{}) {
			s.followed = append(s.followed, followedField{f.Index[0], s.name + "." + f.Name})
		}
	}
	shapes.Store(t, s)
	return s
}

// openFields returns the fields of a struct that a walker is allowed to follow.
func openFields(t reflect.Type) (fields []reflect.StructField) {
	folder, isOurs := strings.CutPrefix(t.PkgPath(), "github.com/millrace/millrace/")
	if !isOurs {
		return nil
	}
	// The test's own types lead to other nodes, so follow only the parts that they wrap.
	isOfTest := slices.Contains([]string{"engine/tests/histories", "internal/site", "wal/vfs"}, folder)
	for f := range t.Fields() {
		if (!isOfTest || f.Anonymous) && !slices.Contains(unvisited, nameOf(t)+"."+f.Name) {
			fields = append(fields, f)
		}
	}
	return fields
}

// mayLeadToAudit reports whether a walker could get from a value of a type to an audited struct, or
// to a closed member. It skips the types that were tried already.
func mayLeadToAudit(t reflect.Type, tried map[reflect.Type]bool) bool {
	if tried[t] || isPlainData(t) {
		return false
	}
	tried[t] = true
	switch {
	case t.Kind() == reflect.Interface, t == reflect.TypeFor[engine.Raft]():
		return true
	case t.Kind() != reflect.Struct:
		return mayLeadToAudit(t.Elem(), tried)
	case nameOf(t) == atomicPointer, slices.Contains(auditedTypes, nameOf(t)):
		return true
	}
	return slices.ContainsFunc(openFields(t), func(f reflect.StructField) bool {
		return mayLeadToAudit(f.Type, tried)
	})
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
