package result

import "strings"

// Files of earlier releases say only in words why a result is invalid. Those words are a part of
// their format; nothing that is written today needs to match them.
const (
	olderGeneratorBehind = "the generator fell behind"                    // the start of Invalid, up to 0.18
	olderAboveCeiling    = "the ceiling is built badly, or was disturbed" // its end, before 0.7
)

// upgrade makes a result of an earlier release look like one of today.
func (r *Result) upgrade() {
	switch {
	case strings.HasPrefix(r.Invalid, olderGeneratorBehind):
		r.GeneratorAtFault = true
	case strings.HasSuffix(r.Invalid, olderAboveCeiling):
		r.Invalid = ""
		for _, ceiling := range r.Exceeded() {
			r.Recheck(ceiling, 0)
		}
	}
}
