package nearmiss

import (
	"cmp"
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/codec/contract"
)

// signatureCache maps a reflect.Type to its [signatures]. A host checks the same few types for
// each group that it opens.
var signatureCache sync.Map

// signatures returns those methods of a type whose names occur in a [feature]: for each name, the
// method's type without its receiver. The map is shared, so callers must not change it.
//
// Each name must be a constant in its own call. If any code looks up a method by index or by a
// variable name, the linker keeps all exported methods in the user's whole program.
func signatures(t reflect.Type) map[string]reflect.Type {
	if cached, has := signatureCache.Load(t); has {
		return cached.(map[string]reflect.Type)
	}
	found := map[string]reflect.Type{}
	add := func(m reflect.Method, has bool) {
		if !has {
			return
		}
		in := slices.Collect(m.Type.Ins())
		if t.Kind() != reflect.Interface {
			in = in[1:] // the receiver
		}
		found[m.Name] = reflect.FuncOf(in, slices.Collect(m.Type.Outs()), m.Type.IsVariadic())
	}
	add(t.MethodByName("Adopt"))
	add(t.MethodByName("Alive"))
	add(t.MethodByName("Applied"))
	add(t.MethodByName("AskSnapshots"))
	add(t.MethodByName("AwaitReclaim"))
	add(t.MethodByName("CheckAddress"))
	add(t.MethodByName("CheckCertificate"))
	add(t.MethodByName("CheckState"))
	add(t.MethodByName("Close"))
	add(t.MethodByName("Connected"))
	add(t.MethodByName("Damage"))
	add(t.MethodByName("EstimateStateBytes"))
	add(t.MethodByName("FreeSpares"))
	add(t.MethodByName("Groups"))
	add(t.MethodByName("GroupsRemoved"))
	add(t.MethodByName("HasGroup"))
	add(t.MethodByName("OffersReports"))
	add(t.MethodByName("OnDamage"))
	add(t.MethodByName("OnFullDisk"))
	add(t.MethodByName("Purged"))
	add(t.MethodByName("Release"))
	add(t.MethodByName("Restore"))
	add(t.MethodByName("RuleVersions"))
	add(t.MethodByName("Snapshot"))
	add(t.MethodByName("StartSync"))
	add(t.MethodByName("Stats"))
	add(t.MethodByName("Sync"))
	add(t.MethodByName("Tick"))
	add(t.MethodByName("Trim"))
	add(t.MethodByName("Where"))
	signatureCache.Store(t, found)
	return found
}

// interfaceNames has the interfaces of package engine. They are aliases, whose names reflection can't see.
var interfaceNames = map[reflect.Type]string{
	reflect.TypeFor[contract.StateMachine]():     "engine.StateMachine",
	reflect.TypeFor[contract.Snapshotter]():      "engine.Snapshotter",
	reflect.TypeFor[contract.StateChecker]():     "engine.StateChecker",
	reflect.TypeFor[contract.Ticker]():           "engine.Ticker",
	reflect.TypeFor[contract.Versioned]():        "engine.Versioned",
	reflect.TypeFor[contract.ProposalChecker]():  "engine.ProposalChecker",
	reflect.TypeFor[contract.Digester]():         "engine.Digester",
	reflect.TypeFor[contract.OnDisk]():           "engine.OnDisk",
	reflect.TypeFor[contract.BackgroundSyncer](): "engine.BackgroundSyncer",
	reflect.TypeFor[contract.SizeEstimator]():    "engine.SizeEstimator",
	reflect.TypeFor[contract.Adopter]():          "engine.Adopter",
	reflect.TypeFor[contract.Log]():              "engine.Log",
	reflect.TypeFor[contract.GroupLog]():         "engine.GroupLog",
	reflect.TypeFor[contract.Transport]():        "engine.Transport",
}

// nameOf returns a type's name as a program writes it.
func nameOf(t reflect.Type) string { return cmp.Or(interfaceNames[t], t.String()) }
