package eventlog

import (
	"encoding/binary"
	"sort"
	"strconv"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/pebblestate"
)

// Log is the state machine. Its nodes need [engine.Config].EntryTime.
type Log struct{ *pebblestate.Store }

// The first byte of a command says what it does.
const (
	opAppend = 'a'
	opRetain = 'r'
)

// Append appends to b the command that adds an event. Its result is the event's number in decimal.
func Append(b, data []byte) []byte { return append(append(b, opAppend), data...) }

// Retain returns the command that sets how long events are kept, including existing ones. With 0,
// the initial value, they are kept forever. Its result is "ok".
func Retain(d time.Duration) []byte {
	return binary.BigEndian.AppendUint64([]byte{opRetain}, uint64(d))
}

// Apply implements [engine.StateMachine].
func (l Log) Apply(entries []engine.Entry, results []engine.Result) error {
	return l.Update(entries[len(entries)-1].ID, func(b *pebblestate.Batch) error {
		h := readHead(&b.View)
		var key, value []byte
		for i, entry := range entries {
			switch command := entry.Data; {
			case len(command) > 0 && command[0] == opAppend:
				key = appendKey(key[:0], h.next)
				value = binary.BigEndian.AppendUint64(value[:0], uint64(entry.Time.UnixMilli()))
				value = append(value, command[1:]...)
				b.Set(key, value)
				results[i].Data = strconv.AppendUint(nil, h.next, 10)
				h.next++
			case len(command) == 9 && command[0] == opRetain:
				h.retention = time.Duration(binary.BigEndian.Uint64(command[1:]))
				results[i].Data = []byte("ok")
			default:
				results[i].Data = []byte("unknown command") // an error would stop every node
			}
		}
		h.write(b)
		return nil
	})
}

// Tick implements [engine.Ticker]. It removes the events that have expired.
func (l Log) Tick(entry engine.Entry) error {
	return l.Update(entry.ID, func(b *pebblestate.Batch) error {
		h := readHead(&b.View)
		if h.retention <= 0 {
			return nil // Update still stores the entry's ID
		}
		// The times of entries never decrease, so a binary search finds the first event to keep.
		expired := uint64(sort.Search(int(h.next-h.first), func(i int) bool {
			value, found := b.Get(appendKey(nil, h.first+uint64(i)))
			return !found || entry.Time.Sub(timeOf(value)) < h.retention
		}))
		if expired > 0 {
			b.DeleteRange(appendKey(nil, h.first), appendKey(nil, h.first+expired))
			h.first += expired
			h.write(b)
		}
		return nil
	})
}

// StartSync implements [engine.BackgroundSyncer], so that snapshots don't delay writes.
func (l Log) StartSync() (func() (engine.LogID, error), error) { return l.StartFlush() }

// appendKey appends the key of an event. Keys sort like their numbers.
func appendKey(b []byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, 'e'), number)
}

func timeOf(value []byte) time.Time {
	return time.UnixMilli(int64(binary.BigEndian.Uint64(value))).UTC()
}

// head describes the log. Invariant: the log has exactly the events with first <= number < next.
type head struct {
	first, next uint64
	retention   time.Duration
}

var headKey = []byte("h")

func readHead(v *pebblestate.View) head {
	value, found := v.Get(headKey)
	if !found {
		return head{first: 1, next: 1}
	}
	field := func(i int) uint64 { return binary.BigEndian.Uint64(value[8*i:]) }
	return head{first: field(0), next: field(1), retention: time.Duration(field(2))}
}

func (h head) write(b *pebblestate.Batch) {
	value := make([]byte, 0, 24)
	for _, field := range []uint64{h.first, h.next, uint64(h.retention)} {
		value = binary.BigEndian.AppendUint64(value, field)
	}
	b.Set(headKey, value)
}
