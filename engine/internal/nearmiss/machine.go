package nearmiss

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/fault"
)

// feature is an interface that a state machine, a log or a transport may implement.
type feature struct {
	name string
	is   reflect.Type
	// methods has the required declarations, except for those of an embedded interface.
	methods []string
	// without says what happens if the feature is missing.
	without string
}

var (
	optionalSnapshots = feature{"Snapshotter", reflect.TypeFor[contract.Snapshotter](),
		[]string{"Snapshot() (engine.SnapshotSource, error)", "Restore(io.Reader) error"}, "the log is never purged"}
	optionalDisk = feature{"OnDisk", reflect.TypeFor[contract.OnDisk](),
		[]string{"Applied() (engine.LogID, error)", "Sync() (engine.LogID, error)"},
		"entries are applied again at each start"}
	optionalAdopt = feature{"Adopter", reflect.TypeFor[contract.Adopter](),
		[]string{"Adopt(io.Reader, engine.LogID) error"}, "no export can be imported or restored"}
	optionalBackground = feature{"BackgroundSyncer", reflect.TypeFor[contract.BackgroundSyncer](),
		[]string{"StartSync() (func() (engine.LogID, error), error)"}, "writes wait for Sync at each snapshot"}
	optionalSize = feature{"SizeEstimator", reflect.TypeFor[contract.SizeEstimator](),
		[]string{"EstimateStateBytes() int64"}, "a node that reboots may need a snapshot"}
	optionalCheck = feature{"StateChecker", reflect.TypeFor[contract.StateChecker](),
		[]string{"CheckState(io.Reader) error"}, "it is not asked before a restore"}
	optionalVersions = feature{"Versioned", reflect.TypeFor[contract.Versioned](),
		[]string{"RuleVersions() (engine.RuleVersion, engine.RuleVersion)"}, "its new rules never take effect"}
	optionalTicks = feature{"Ticker", reflect.TypeFor[contract.Ticker](),
		[]string{"Tick(engine.Entry) error"}, "it gets no ticks"}
)

// nearMiss is an interface that a state machine does not implement, although it has methods of that
// name.
type nearMiss struct {
	feature
	named, right int // methods with the right name, and those of them with the right signature
	problems     []string
}

// missedBy returns how a type misses the interface; named is 0 if it implements it, or does not try
// to.
func (o feature) missedBy(t reflect.Type) nearMiss {
	miss := nearMiss{feature: o}
	if t.Implements(o.is) {
		return miss
	}
	wanted := signatures(o.is)
	ofValue, ofPointer := signatures(t), signatures(reflect.PointerTo(t))
	for _, declared := range o.methods {
		name, _, _ := strings.Cut(declared, "(")
		got, has := ofValue[name]
		onPointer, pointerHas := ofPointer[name]
		if has || pointerHas {
			miss.named++
		}
		switch {
		case got == wanted[name]:
			miss.right++
		case onPointer == wanted[name]:
			miss.right++
			miss.problems = append(miss.problems, fmt.Sprintf("%s has a pointer receiver, so pass a pointer", name))
		case has || pointerHas:
			miss.problems = append(miss.problems, fmt.Sprintf("%s does not have the signature %s", name, declared))
		default:
			miss.problems = append(miss.problems, "there is no "+declared)
		}
	}
	// If the feature's own methods are right, the type must lack those of the embedded interface.
	if len(miss.problems) == 0 {
		miss.problems = []string{"it also needs " + o.embedded()}
	}
	return miss
}

// embedded names the methods of the interface that this one embeds.
func (o feature) embedded() string {
	if o.is == optionalAdopt.is || o.is == optionalBackground.is {
		return strings.Join(optionalDisk.methods, " and ")
	}
	return strings.Join(optionalSnapshots.methods, " and ")
}

func (m nearMiss) String() string {
	return fmt.Sprintf("it does not implement %s, so %s: %s", m.name, m.without, strings.Join(m.problems, "; "))
}

// joinMisses returns the text of one warning about all of them.
func joinMisses(misses []nearMiss) string {
	var texts []string
	for _, miss := range misses {
		texts = append(texts, miss.String())
	}
	return strings.Join(texts, ". Also, ")
}

// CheckMachine refuses a state machine that is clearly meant to be OnDisk, Versioned or a Ticker
// but is not, since its state would be wrong. Other near misses only cause a warning, because the
// methods may serve other purposes. entryTime is Config.EntryTime.
func CheckMachine(sm contract.StateMachine, entryTime time.Duration, log *slog.Logger) error {
	if sm == nil {
		return nil
	}
	t := reflect.TypeOf(sm)
	if miss := optionalDisk.missedBy(t); miss.right > 0 || miss.named == len(miss.methods) {
		want := fmt.Sprintf("all methods of OnDisk, or other names for Applied and Sync; %v", miss)
		return fault.Config("StateMachine", t.String(), want)
	}
	if miss := hiddenBy(sm, optionalDisk); len(miss.problems) > 0 {
		return fault.Config("StateMachine", t.String(), fmt.Sprintf("one that embeds what it wraps, or forwards its methods; %v", miss))
	}
	if miss := missedTicks(sm); len(miss.problems) > 0 && entryTime != 0 {
		return fault.Config("StateMachine", t.String(), fmt.Sprintf("a Ticker, since EntryTime is set; %v", miss))
	}
	versions := optionalVersions.missedBy(t)
	if versions.named == 0 {
		versions = hiddenBy(sm, optionalVersions)
	}
	if len(versions.problems) > 0 {
		return fault.Config("StateMachine", t.String(), fmt.Sprintf("one that is Versioned; %v", versions))
	}
	var misses []nearMiss
	for _, o := range []feature{optionalSnapshots, optionalAdopt, optionalCheck, optionalTicks} {
		if miss := o.missedBy(t); miss.suspicious(entryTime) {
			misses = append(misses, miss)
		}
	}
	if miss := optionalSize.missedBy(t); miss.named > 0 && t.Implements(optionalDisk.is) {
		misses = append(misses, miss)
	}
	if miss := missedBackgroundSync(sm); len(miss.problems) > 0 {
		misses = append(misses, miss)
	}
	if len(misses) > 0 {
		log.Warn("the state machine nearly implements an interface of package engine; "+
			"correct the named methods, which are not used until then",
			"state_machine", t.String(), "error", joinMisses(misses))
	}
	return nil
}

// missedBackgroundSync returns how an OnDisk state machine gets StartSync wrong, or hides the
// StartSync of a state machine that it wraps. It reports nothing for other state machines, which
// may use the name for their own purposes.
func missedBackgroundSync(sm contract.StateMachine) nearMiss {
	t := reflect.TypeOf(sm)
	if !t.Implements(optionalDisk.is) || t.Implements(optionalBackground.is) {
		return nearMiss{}
	}
	if miss := optionalBackground.missedBy(t); miss.named > 0 {
		return miss
	}
	return hiddenBy(sm, optionalBackground)
}

// missedTicks returns how a state machine gets a Tick that takes an [codec.Entry] wrong, or hides
// that of a state machine that it wraps. A Tick without an Entry may serve another purpose.
func missedTicks(sm contract.StateMachine) nearMiss {
	t := reflect.TypeOf(sm)
	for _, receiver := range []reflect.Type{t, reflect.PointerTo(t)} {
		if tick, has := signatures(receiver)["Tick"]; has && slices.Contains(slices.Collect(tick.Ins()), reflect.TypeFor[codec.Entry]()) {
			return optionalTicks.missedBy(t)
		}
	}
	return hiddenBy(sm, optionalTicks)
}

// hiddenBy returns how a state machine lacks a feature of a value that it wraps. That value need
// not be a state machine itself: a database can have all methods of OnDisk except Apply.
func hiddenBy(sm contract.StateMachine, f feature) nearMiss {
	miss := nearMiss{feature: f}
	if reflect.TypeOf(sm).Implements(f.is) {
		return miss
	}
	machines := part{is: reflect.TypeFor[contract.StateMachine](), also: f.declaredBy}
	wrapped := machines.wrappedBy(reflect.ValueOf(sm), wrapDepthMax)
	if slices.ContainsFunc(wrapped, f.declaredBy) {
		// This is costly with many open groups, so it comes only before a complaint.
		machines.skips = onlyRefers
		wrapped = machines.wrappedBy(reflect.ValueOf(sm), wrapDepthMax)
	}
	if i := slices.IndexFunc(wrapped, f.declaredBy); i >= 0 {
		miss.problems = []string{fmt.Sprintf("it hides %s of the %v that it wraps; if it only refers to that, tag the field %s",
			strings.Join(f.methods, " and "), nameOf(wrapped[i]), notWrapped)}
	}
	return miss
}

// declaredBy reports whether a type has the feature's own methods, whatever else it lacks.
func (o feature) declaredBy(t reflect.Type) bool {
	wanted, ofValue, ofPointer := signatures(o.is), signatures(t), signatures(reflect.PointerTo(t))
	return !slices.ContainsFunc(o.methods, func(declared string) bool {
		name, _, _ := strings.Cut(declared, "(")
		return ofValue[name] != wanted[name] && ofPointer[name] != wanted[name]
	})
}

// suspicious reports whether the methods are probably meant for the interface. A Tick is common in
// programs that don't mean to implement one.
func (m nearMiss) suspicious(entryTime time.Duration) bool {
	return m.named > 0 && (m.is != optionalTicks.is || entryTime != 0)
}
