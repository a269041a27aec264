package origin

import "github.com/millrace/millrace/codec"

// Terms follow the clock, so that processes on copies of one disk don't share any:
//
//	term = era x EraTerms + milliseconds since 1970 + the steps of campaigns
//
// Each recovery begins an era. The old cluster's terms stay below it, however long that runs.

// EraTerms is the number of terms in an era, enough for the milliseconds until the year 2109. Stored
// records have room for 64 eras, and a float64 is exact for 2,048.
const EraTerms codec.Term = 1 << 42

// clockMax leaves a quarter of an era to the campaigns, however far ahead a clock is.
const clockMax = int64(EraTerms - EraTerms/4)

// TermAt returns the term that belongs to a time, in the era of a known term.
func TermAt(known codec.Term, millis int64) codec.Term {
	return known - known%EraTerms + codec.Term(min(max(millis, 0), clockMax))
}

// RecoveryTerm returns the first term of a cluster that is recovered at a time, from a node that has
// seen a term. A later recovery gets a greater one, whichever node it starts from.
func RecoveryTerm(seen codec.Term, millis int64) codec.Term {
	return max(TermAt(seen+EraTerms, millis), seen+RecoveryTerms)
}

// MayFollowRecovery reports whether the log up to an entry can include a recovery. It misses those
// that 0.18 and earlier versions have written, which stay in the first era.
func MayFollowRecovery(id codec.LogID) bool { return id.Leader.Term >= EraTerms }
