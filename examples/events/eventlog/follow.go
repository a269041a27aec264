package eventlog

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/millrace/millrace/examples/events/pebblestate"
)

// Event is a committed event. It is the same on every node.
type Event struct {
	Number uint64
	Time   time.Time
	Data   []byte
}

// pageBytes is about how much a consumer reads at once.
const pageBytes = 256 << 10

// Follow passes the events from a number on to consume, in order and a page at a time, and waits
// for more. The number 0 means the oldest event. Follow works on any node, and a consumer can
// continue on another one with the number after its last event. A slow consumer delays nobody.
//
// It returns the error of ctx, consume or the store, or an [ExpiredError].
func (l Log) Follow(ctx context.Context, from uint64, consume func([]Event) error) error {
	for ctx.Err() == nil {
		changed := l.Changed() // before the read, so that no change is missed
		events, err := l.Page(from)
		if err != nil {
			return err
		}
		if len(events) == 0 {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		from = events[len(events)-1].Number + 1
		if err := consume(events); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Page returns the next events from a number on, or none if this node has none yet. The number 0
// means the oldest event. It returns the error of the store, or an [ExpiredError].
func (l Log) Page(from uint64) (events []Event, err error) {
	err = l.Read(func(v *pebblestate.View) error {
		h := readHead(v)
		if from != 0 && from < h.first {
			return &ExpiredError{Wanted: from, First: h.first}
		}
		size := 0
		for key, value := range v.Ascend(appendKey(nil, max(from, h.first)), appendKey(nil, h.next)) {
			events = append(events, Event{binary.BigEndian.Uint64(key[1:]), timeOf(value), value[8:]})
			size += len(key) + len(value)
			if size >= pageBytes {
				break
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return events, nil
}
