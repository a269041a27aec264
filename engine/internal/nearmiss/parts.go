package nearmiss

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

// part is an interface that a program may implement in place of the engine's own log or transport.
type part struct {
	is reflect.Type
	// adapted lists the types that programs wrap in order to implement the interface, which these
	// types don't implement themselves.
	adapted []reflect.Type
	// also, if not nil, selects further types that count as wrapped.
	also func(reflect.Type) bool
	// skips, if not nil, selects fields that don't count, whatever they hold.
	skips    func(in reflect.Type, field reflect.StructField, value reflect.Value) bool
	features []feature
}

// These list every optional method that the engine looks for. A test compares them with the table
// in package engine.
var (
	logPart = part{is: reflect.TypeFor[contract.Log](), adapted: walLogs, features: []feature{
		featureOf[optional.GroupLister]("groups that are not open are unknown, and a removal is not finished at the next start"),
		featureOf[optional.GroupFinder]("a host searches the list of all groups to find one"),
		featureOf[optional.DiskSharer]("log and snapshots make no room for each other, and LogBytesMax has no effect"),
		featureOf[optional.Reclaimer]("damaged entries are not purged, nor are kept entries when a snapshot needs room"),
		featureOf[optional.PurgeReporter]("on a host's full disk, groups that are not open give up fewer snapshots"),
		featureOf[optional.DamageReporter]("a host's health does not show damage that no group is going to purge"),
		featureOf[interface{ Stats() wal.Stats }]("the metrics have no counters of the log"),
	}}
	groupLogPart = part{is: reflect.TypeFor[contract.GroupLog](), features: []feature{
		featureOf[optional.GroupCloser]("a host can't tell the log that a group is closed, so it may fail to open it again"),
		featureOf[optional.Trimmer]("the frames of a burst stay in memory until the next write"),
		featureOf[optional.Releaser]("frames that won't be read again stay in memory longer"),
	}}
	transportPart = part{is: reflect.TypeFor[contract.Transport](), features: []feature{
		featureOf[optional.ConnectionReporter]("writes are forwarded to a leader that is down, which leaves their outcome unknown"),
		featureOf[optional.AddressChecker]("addresses in a membership are not checked, and a node's missing one is not filled in"),
		featureOf[optional.Locator]("the addresses of members that have moved are neither stored nor passed on"),
		featureOf[optional.CertificateChecker]("engine/admin accepts no certificate as a credential"),
		featureOf[optional.LivenessReporter]("a node counts as alive although its listener has failed"),
		featureOf[interface{ Stats() netio.Stats }]("the metrics have no counters of the transport"),
	}}
)

// optIn is the method by which a program asks for the features that list it.
const optIn = "OffersReports()"

// walLogs differ from a [contract.Log] only in the type of Group's result.
var walLogs = []reflect.Type{reflect.TypeFor[*wal.Log](), reflect.TypeFor[*wal.Memory]()}

// featureOf describes an optional interface of a [part]. Programs can't import most of these
// interfaces, so the feature is named after its methods.
func featureOf[I any](without string) feature {
	f := feature{is: reflect.TypeFor[I](), without: without}
	var names []string
	methods := signatures(f.is)
	for _, name := range slices.Sorted(maps.Keys(methods)) {
		if name+"()" != optIn {
			names = append(names, name)
		}
		f.methods = append(f.methods, name+strings.TrimPrefix(methods[name].String(), "func"))
	}
	f.name = strings.Join(names, ", ")
	return f
}

// WarnOfLog logs the near misses of a program's own log.
func WarnOfLog(value contract.Log, log *slog.Logger) { logPart.warn(value, log) }

// WarnOfGroupLog logs those of a group's part of it.
func WarnOfGroupLog(value contract.GroupLog, log *slog.Logger) { groupLogPart.warn(value, log) }

// WarnOfTransport logs those of a program's own transport.
func WarnOfTransport(value contract.Transport, log *slog.Logger) { transportPart.warn(value, log) }

// warn logs one line with all near misses of a log, a group's log or a transport. It
// refuses none, because the node works without every optional method.
func (p part) warn(value any, log *slog.Logger) {
	if _, own := value.(*netio.TCP); own || value == nil {
		return
	}
	t, wrapped := reflect.TypeOf(value), p.wrappedBy(reflect.ValueOf(value), wrapDepthMax)
	var problems, hidden []string
	var hiddenIn reflect.Type
	level := slog.LevelInfo
	for _, f := range p.features {
		inner := slices.IndexFunc(wrapped, f.offeredBy)
		switch {
		case t.Implements(f.is):
		case f.offeredBy(t):
			// The type has merely not opted in to the feature.
			problems = append(problems, f.missedBy(t).consequence())
		case f.attemptedBy(t):
			problems = append(problems, f.missedBy(t).consequence())
			level = slog.LevelWarn
		case inner >= 0:
			hidden = append(hidden, f.name)
			hiddenIn = wrapped[inner]
			level = slog.LevelWarn
		}
	}
	if len(hidden) > 0 {
		problems = append(problems, fmt.Sprintf("it hides %s of the %v that it wraps; the documentation of engine.Log and engine.Transport "+
			"says what is lost without each", strings.Join(hidden, ", "), nameOf(hiddenIn)))
	}
	if len(problems) > 0 {
		log.Log(context.Background(), level, "a custom log or transport hides or nearly implements optional methods; "+
			"correct the named methods, which are not used until then",
			"type", t.String(), "error", strings.Join(problems, "; "))
	}
}

func (m nearMiss) consequence() string {
	return strings.Join(m.problems, ", and ") + ", so " + m.without
}

// offeredBy reports whether a type has all methods of the feature that the engine calls.
func (f feature) offeredBy(t reflect.Type) bool {
	// A wrapped field that is nil has only its interface type.
	if t.Kind() == reflect.Interface {
		return t.Implements(f.is)
	}
	got := signatures(t)
	for name, want := range signatures(f.is) {
		if got[name] != want && name+"()" != optIn {
			return false
		}
	}
	return true
}

// attemptedBy reports whether a type that lacks the feature has a method with one of its names.
// Several features share [optIn], so that name says nothing about any one of them.
func (f feature) attemptedBy(t reflect.Type) bool {
	f.methods = slices.DeleteFunc(slices.Clone(f.methods), func(m string) bool { return m == optIn })
	return f.missedBy(t).named > 0
}

// wrapDepthMax bounds the search for wrapped values, which may refer to each other.
const wrapDepthMax = 4

// wrappedBy returns the types of the values of this kind that v embeds or holds in a field, and of
// those that they wrap in turn. It reads no other field, since the program may be writing to it.
func (p part) wrappedBy(v reflect.Value, depth int) (wrapped []reflect.Type) {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct || depth == 0 {
		return nil
	}
	for declared, field := range v.Fields() {
		t := field.Type()
		switch {
		case p.skips != nil && p.skips(v.Type(), declared, field):
		case slices.Contains(p.adapted, t):
			wrapped = append(wrapped, t)
		case t.Implements(p.is) || (p.also != nil && p.also(t)):
			if t.Kind() == reflect.Interface && !field.IsNil() {
				field = field.Elem()
			}
			wrapped = append(wrapped, field.Type())
			wrapped = append(wrapped, p.wrappedBy(field, depth-1)...)
		case t.Kind() == reflect.Struct:
			wrapped = append(wrapped, p.wrappedBy(field, depth-1)...)
		}
	}
	return wrapped
}

// IsMemoryLog reports whether a log is a engine.MemoryLog, or wraps one and no write-ahead log.
func IsMemoryLog(log contract.Log) bool {
	wrapped := logPart.wrappedBy(reflect.ValueOf(log), wrapDepthMax)
	return slices.Contains(wrapped, reflect.TypeFor[*wal.Memory]()) && !slices.Contains(wrapped, reflect.TypeFor[*wal.Log]())
}
