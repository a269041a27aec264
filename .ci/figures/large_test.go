package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestLargeStateHasRoundsOnlyForRates(t *testing.T) {
	var lines []byte
	for i, row := range []string{"memory", "pebble", "pebble-reading"} {
		for round := 1; round <= 6; round++ {
			lines = fmt.Appendf(lines, `{"row":%q,"name":"rate","round":%d,"figures":{"put_per_s":%d}}`+"\n", row, round, 10*round+i)
		}
		for _, event := range []string{"snapshot", "restart", "reboot", "replacement", "fast-replacement"} {
			lines = fmt.Appendf(lines, `{"row":%q,"name":%q,"round":1,"figures":{"took":2e6,"longest":3e4,"snapshots":%d},"disturbance":{"stolen":%d}}`+"\n",
				row, event, i/2, i%2)
		}
	}
	all, err := readLargeState(lines)
	d, s := newData(), setNamed(largeState)
	d.add(largeState, all)
	d.Methods[largeState] = s.method(origin{Commit: "c0ffee"})
	if err != nil || !d.finished(s) {
		t.Errorf("six quiet rounds don't finish the set: %v", err)
	}
	if text := d.render("legend"); !strings.Contains(text, "c0ffee") {
		t.Errorf("the legend lacks the commit:\n%s", text)
	}
	for _, want := range []string{"| 35 | 36 | 37 |", "snapshot | 30 ms |", "writes | 2.0 s | 2.0 s† | 2.0 s, by snapshot |"} {
		if text := d.render(largeState); !strings.Contains(text, want) || d.missing != nil {
			t.Errorf("the table lacks %q; %v\n%s", want, d.missing, text)
		}
	}
}
