package search

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/engine/consensus"
)

// trace describes a replay in words.
type trace struct {
	text strings.Builder
	// showsPackets is set if each delivered packet gets a line.
	showsPackets bool
	// details are the lines that belong below the step that is being taken.
	details []string
	// shown has the last description of each node. A node gets a line only when that changes.
	shown [nodesMax]string
	// steps counts the numbered steps. Only those that the search has chosen are.
	steps    int
	numbered bool
	// healsFrom is the length of the text before the healing, and shownBefore is shown at that
	// time. healsFrom is 0 until a healing begins.
	healsFrom   int
	shownBefore [nodesMax]string
}

func (t *trace) note(format string, args ...any) {
	t.details = append(t.details, fmt.Sprintf(format, args...))
}

func (t *trace) notePackets(from, to int, packets []*packet) {
	for i := 0; t.showsPackets && i < len(packets); i++ {
		t.note("  %d to %d: %v", idOf(from), idOf(to), packets[i])
	}
}

func (t *trace) noteChanges(r *run) {
	for i := range r.size() {
		if now := r.describe(i); now != t.shown[i] {
			t.shown[i] = now
			t.note("node %d: %s", idOf(i), now)
		}
	}
}

func (t *trace) noteStep(r *run, s step) {
	t.noteChanges(r)
	switch {
	case t.numbered:
		t.steps++
		t.line(fmt.Sprintf("%3d. %s", t.steps, s.words(r.cluster)))
	// A healing takes hundreds of steps if it fails, and most change nothing.
	case t.healsFrom == 0 || len(t.details) > 0 || s.kind == stepElect:
		t.line("   - " + s.words(r.cluster))
	}
}

// line writes a line with the details below it.
func (t *trace) line(text string) {
	t.text.WriteString(text + "\n")
	for _, detail := range t.details {
		t.text.WriteString("         " + detail + "\n")
	}
	t.details = t.details[:0]
}

// beginHealing drops the last healing from the text, since only one that fails is of interest.
func (t *trace) beginHealing(r *run) {
	if t.healsFrom == 0 {
		t.healsFrom, t.shownBefore = t.text.Len(), t.shown
	}
	t.dropHealing()
	t.numbered, t.shown = false, t.shownBefore
	t.line("Then " + r.setting() + ":")
}

func (t *trace) dropHealing() {
	if t.healsFrom != 0 {
		kept := t.text.String()[:t.healsFrom]
		t.text.Reset()
		t.text.WriteString(kept)
	}
}

func (r *run) describe(i int) string {
	n := r.node(i)
	text := fmt.Sprintf("%v, vote %v, log up to %v, commit %d", n.role, n.vote, r.logs.last(n.log), n.commit)
	if d := r.diskOf(i); d.purged > 0 {
		text += fmt.Sprintf(", purged up to %d", d.purged)
	}
	if n.hasPending {
		text += ", writes pending"
	}
	if r.unaware[i].told {
		text += ", told that it went back"
	}
	if n.floor == consensus.MoreThanAny {
		text += ", waits for reports"
	} else if !n.floor.IsZero() {
		text += fmt.Sprint(", floor ", n.floor)
	}
	return text
}
