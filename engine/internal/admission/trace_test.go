package admission

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestTraces takes a window of each role through the same events, so that the diff of a change
// shows its effect on every role. Record the traces again with -rewrite.
//
//	start role=R                      a new window
//	path [delay=D] [sync=D] [kB/s=N]  changes the pipeline
//	others delay=D                    other groups keep a backlog of that time
//	stall for=D                       stops the slowest stage
//	run for=D                         callers always have more to write
//	burst after=D kB=N                a pause of D, and then N kB at once
//	leave calls=N left=D              admitted callers give up after a second
//	refuse                            [Window.Forget] for all frames
func TestTraces(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, file string) {
		var p model
		datadriven.RunTest(t, file, p.trace)
	})
}

func (p *model) trace(t *testing.T, d *datadriven.TestData) string {
	duration := func(key string) time.Duration {
		var text string
		if !d.MaybeScanArgs(t, key, &text) {
			return 0
		}
		value, err := time.ParseDuration(text)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		return value
	}
	number := func(key string) (n int) {
		d.ScanArgs(t, key, &n)
		return n
	}
	switch d.Cmd {
	case "start":
		var role string
		d.ScanArgs(t, "role", &role)
		others := map[string]Role{"bulk": Bulk, "forwarding": Forwarding, "relay": Relay}
		if r, found := others[role]; found {
			*p = model{Window: New(r), last: 1, applied: 1}
		}
		return ""
	case "path":
		p.delay, p.fixed = duration("delay"), duration("sync")
		p.bytesPerSecond = float64(number("kB/s")) * 1e3
		return ""
	case "others":
		p.others = duration("delay")
		return ""
	case "stall":
		p.free = p.free.Add(duration("for"))
		return ""
	case "run":
		return p.traceRun(duration("for"))
	case "burst":
		took := p.burst(duration("after"), number("kB")*1e3)
		return fmt.Sprintf("%s took=%v", p.state(), took)
	case "leave":
		p.leave(number("calls"), duration("left"))
	case "refuse":
		for p.sent = nil; p.applied < p.last; p.applied++ {
			p.Forget(p.applied + 1)
		}
	default:
		d.Fatalf(t, "unknown command %q", d.Cmd)
	}
	return p.state()
}

// traceRun returns a line for each quarter of the time.
func (p *model) traceRun(d time.Duration) string {
	var out strings.Builder
	for range 4 {
		var probing time.Duration
		for range d / 4 / time.Millisecond {
			if p.run(time.Millisecond); p.probe.active {
				probing += time.Millisecond
			}
		}
		fmt.Fprintf(&out, "%s probing=%v\n", p.state(), probing)
	}
	return out.String()
}

func (p *model) state() string {
	text := fmt.Sprintf("size=%d held=%d target=%v", p.Size(), p.held, p.Target().Round(time.Millisecond))
	if a := p.Allowance(); a.Forecast != nil {
		text += fmt.Sprint(" needs=", a.Needs(0, 0).Round(time.Millisecond))
	}
	return text
}
