package load

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestEventsAreJSONAndDoNotRepeat(t *testing.T) {
	const size = 4000
	e, payload, seen := newEvents(size, 0), make([]byte, size), map[string]bool{}
	for range eventsBytes/size + 2 { // beyond the end of the text
		clear(payload)
		e.fill(payload)
		lines := bytes.Split(payload, []byte("\n"))
		if (seen[string(lines[1])] && e.taken.Load() <= eventsBytes) || !json.Valid(lines[1]) || payload[size-1] == 0 {
			t.Fatalf("after %d bytes, a payload is repeated, incomplete or no JSON: %q", e.taken.Load(), payload)
		}
		seen[string(lines[1])] = true
	}
}
