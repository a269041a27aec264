package main

import (
	"fmt"
	"go/types"
	"strings"
)

// lister describes packages.
type lister struct {
	// names has the names under which programs know types.
	names map[*types.TypeName]string
	lines []string
}

func newLister(engine *types.Package) *lister {
	l := &lister{names: map[*types.TypeName]string{}}
	for _, name := range engine.Scope().Names() {
		declared, isType := engine.Scope().Lookup(name).(*types.TypeName)
		if !isType || !declared.Exported() {
			continue
		}
		if named, ok := types.Unalias(declared.Type()).(*types.Named); ok {
			l.names[named.Obj()] = engine.Name() + "." + name
		}
	}
	return l
}

func (l *lister) list(pkg *types.Package) []string {
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		name = pkg.Name() + "." + name
		switch object := object.(type) {
		case *types.TypeName:
			l.listType(name, types.Unalias(object.Type()))
		case *types.Const:
			l.add(name, l.text(object.Type())+" = "+object.Val().ExactString())
		default:
			l.add(name, l.text(object.Type()))
		}
	}
	return l.lines
}

func (l *lister) add(name, what string) { l.lines = append(l.lines, name+": "+what) }

func (l *lister) listType(name string, t types.Type) {
	if types.Comparable(t) {
		l.add(name, "comparable")
	}
	if fields, ok := t.Underlying().(*types.Struct); ok {
		l.add(name, "struct")
		l.listFields(name, fields)
	} else {
		l.add(name, l.text(t.Underlying()))
	}
	for receiver, set := range map[string]types.Type{"value": t, "pointer": types.NewPointer(t)} {
		for method := range types.NewMethodSet(set).Methods() {
			if method.Obj().Exported() && !types.IsInterface(t) {
				l.add(name+"."+method.Obj().Name(), receiver+" method "+l.text(method.Type()))
			}
		}
	}
}

func (l *lister) listFields(name string, s *types.Struct) {
	for field := range s.Fields() {
		if field.Exported() {
			l.add(name+"."+field.Name(), l.text(field.Type()))
		}
		if promoted, ok := field.Type().Underlying().(*types.Struct); ok && field.Embedded() {
			l.listFields(name, promoted)
		}
	}
}

// text spells a type without aliases, and without the names of parameters.
func (l *lister) text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		name, known := l.names[t.Obj()]
		if known && types.IsInterface(t) {
			// Only reflection tells it from an alias of an interface with the same methods.
			return l.text(t.Underlying())
		}
		if !known {
			name, _, _ = strings.Cut(types.TypeString(t, (*types.Package).Name), "[")
		}
		for argument := range t.TypeArgs().Types() {
			name += "[" + l.text(argument) + "]"
		}
		return name
	case *types.Pointer:
		return "*" + l.text(t.Elem())
	case *types.Slice:
		return "[]" + l.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.text(t.Elem()))
	case *types.Map:
		return "map[" + l.text(t.Key()) + "]" + l.text(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + l.text(t.Elem())
	case *types.Signature:
		parameters := l.tuple(t.Params())
		if t.Variadic() {
			parameters += "..."
		}
		return "func(" + parameters + ") (" + l.tuple(t.Results()) + ")"
	case *types.Interface:
		var methods []string
		for method := range t.Methods() {
			methods = append(methods, method.Name()+" "+l.text(method.Type()))
		}
		return "interface{" + strings.Join(methods, "; ") + "}"
	default:
		return types.TypeString(t, (*types.Package).Name)
	}
}

func (l *lister) tuple(t *types.Tuple) string {
	var all []string
	for v := range t.Variables() {
		all = append(all, l.text(v.Type()))
	}
	return strings.Join(all, ", ")
}
