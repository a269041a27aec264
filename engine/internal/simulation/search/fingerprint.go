package search

import (
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
)

// Two states of a node are merged if their fingerprints are equal. A fingerprint covers every field
// of the member, also one that is added later, except for those below. Leaving out too much hides
// runs. It raises no false alarm, since each fault is confirmed by a replay without merging.

// treatment says how much of a field counts.
type treatment uint8

const (
	whole    treatment = iota
	ignored            // nothing
	unsynced           // the number of a write: only how far it is ahead of the disk
	positive           // only whether it is above 0
	stamp              // the stamp of a message: see [withoutTime]
)

// treatments lists fields by the name of their type.
var treatments = map[treatment]map[string]string{
	ignored: {
		// Settings, references to other parts, scratch space, statistics, what follows from other
		// fields or the disk, and parts that decide nothing about votes and entries.
		"Replica": "admitting proposals times apply applyWatch forwarding relay upstream announcing serving " +
			"compare disk silence awaitsInitialize",
		"common": "cfg metadata log intake applier streams snapshots observer now expected deadline " +
			"tickNotBefore deferred status publishedStatus work malformed in out logWrite packet lost peers parts",
		"reads":         "applying sweepAt",
		"removal":       "number",
		"members":       "connected moves",
		"Core":          "cfg rng now due out events told malformed waitingSince ended members before",
		"earlyCampaign": "at wait",
		"election":      "timeout deadline began voteWaitsSince answerTook slowness heardAt unanswered witness witnessLog",
		"leadership":    "matches matchesScratch answered answeredScratch heartbeatAt maintainAt quorumDue heldAtEnd",
		"progress":      "window catchUp ackTime sentCommit missedCommit",
		"memberRecord":  "membership",
		"Table":         "cfg core store member untrusted greets",
		"history":       "core",
		"CommitStage":   "log",
	},
	unsynced: {
		"Core":         "seq flushedSeq voteSeq",
		"deferredSend": "seq",
		"pendingWrite": "seq", // the core has a type of this name too
		"CommitStage":  "submitted flushed",
		"heldPacket":   "seq",
		"sizedWrite":   "seq",
	},
	positive: {
		"helloState": "attempts",
	},
	stamp: {
		"Message":     "Stamp",
		"waitingRead": "stamp",
	},
}

func treatmentOf(owner reflect.Type, field reflect.StructField) treatment {
	if field.Name == "_" || pointsToPart(field.Type) {
		return ignored
	}
	for how, types := range treatments {
		if slices.Contains(strings.Fields(types[owner.Name()]), field.Name) {
			return how
		}
	}
	return whole
}

// pointsToPart reports whether a type points to a part of a replica. Each part counts once, where
// the replica holds it.
func pointsToPart(t reflect.Type) bool {
	for part := range reflect.TypeFor[replica.Replica]().Fields() {
		if t == reflect.PointerTo(part.Type) {
			return true
		}
	}
	return false
}

// hasher computes fingerprints by reflection.
type hasher struct {
	// exactTimes is set if times count with their values. Otherwise a time counts only by whether
	// it has passed.
	exactTimes bool
	// fields caches the treatments of each struct's fields.
	fields map[reflect.Type][]treatment

	sum     uint64
	now     consensus.Instant
	flushed uint64
}

// mix is the finalizer of SplitMix64, after a step that keeps 0 from staying 0.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// fingerprint returns that of a node with this disk.
func (h *hasher) fingerprint(n *node, d diskID) uint64 {
	h.sum, h.now, h.flushed = mix(uint64(n.id)), n.now, n.storage.flushed
	h.add(uint64(d))
	h.addBool(n.stalled)
	h.addBool(n.storage.durable.crashed)
	// A stored leader has a lease too, but package peers asks whether it was heard in this life.
	h.addBool(n.member.Core().HearsLeader(max(n.now, startedAt.Add(electionTimeout))))
	if h.exactTimes {
		h.add(uint64(n.now))
	}
	h.addValue(reflect.ValueOf(n.storage.pending))
	h.addValue(reflect.ValueOf(n.member))
	return h.sum
}

func (h *hasher) add(x uint64) { h.sum = mix(h.sum ^ x) }

func (h *hasher) addBool(b bool) {
	if b {
		h.add(1)
	} else {
		h.add(0)
	}
}

var instantType = reflect.TypeFor[consensus.Instant]()

func (h *hasher) addValue(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		h.addBool(v.Bool())
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		if v.Type() == instantType && !h.exactTimes {
			h.addBool(v.Int() > int64(h.now))
		} else {
			h.add(uint64(v.Int()))
		}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		h.add(v.Uint())
	case reflect.Interface, reflect.Func, reflect.Chan:
		h.addBool(v.IsNil())
	case reflect.Pointer:
		h.addBool(v.IsNil())
		if !v.IsNil() {
			h.addValue(v.Elem())
		}
	case reflect.Slice, reflect.Array, reflect.String:
		h.add(uint64(v.Len()))
		for i := range v.Len() {
			h.addValue(v.Index(i))
		}
	case reflect.Map:
		h.addMap(v)
	case reflect.Struct:
		h.addStruct(v)
	default:
		panic("BUG: no fingerprint for a " + v.Type().String())
	}
}

// addMap adds up the fingerprints of the pairs, so that their order does not count.
func (h *hasher) addMap(v reflect.Value) {
	total := h.sum
	for pair := v.MapRange(); pair.Next(); {
		h.sum = 0
		h.addValue(pair.Key())
		h.addValue(pair.Value())
		total += h.sum
	}
	h.sum = mix(total)
}

func (h *hasher) addStruct(v reflect.Value) {
	t := v.Type()
	fields, known := h.fields[t]
	if !known {
		// A ring has no treatments, since only its elements count and not where they are.
		for i := 0; i < t.NumField() && !strings.HasPrefix(t.Name(), "ring["); i++ {
			fields = append(fields, treatmentOf(t, t.Field(i)))
		}
		h.fields[t] = fields
	}
	if len(fields) < v.NumField() {
		h.addRing(v)
	}
	for i, how := range fields {
		switch {
		case how == whole, how == stamp && h.exactTimes:
			h.addValue(v.Field(i))
		case how == stamp:
			h.add(uint64(withoutTime(v.Field(i).Int())))
		case how == unsynced:
			h.add(max(v.Field(i).Uint(), h.flushed) - h.flushed)
		case how == positive:
			h.addBool(v.Field(i).Int() > 0)
		}
	}
}

// addRing adds a queue of package consensus: a buffer, the position of the first element, and a
// length.
func (h *hasher) addRing(v reflect.Value) {
	buffer, head, length := v.Field(0), int(v.Field(1).Int()), int(v.Field(2).Int())
	h.add(uint64(length))
	for i := range length {
		h.addValue(buffer.Index((head + i) % buffer.Len()))
	}
}
