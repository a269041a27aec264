package result

import (
	"math"
	"slices"
)

// slackSeconds is the time by which the intervals of one writer miss each other.
const slackSeconds = 0.05

// yearSeconds is longer than any interval, and shorter than any time since the epoch.
const yearSeconds = 365 * 24 * 3600

// hasEndTimes reports whether the second column of a log is the end of each interval, as the C
// library writes it, and not its length. The heading alone does not tell: old Java programs have it
// above lengths.
func hasEndTimes(all []*Histogram, heading bool) bool {
	for _, h := range all {
		suggested := heading || followsEnd(h.intervals)
		for k, i := range h.intervals {
			if i.untimed {
				continue
			}
			second := i.to - i.from
			if second < i.from-0.01 || (!suggested && second < yearSeconds) {
				return false
			}
			// The length of a log's second interval is about as great as its start, and no later
			// interval need follow to show that it is no end.
			if k == 1 && len(h.intervals) == 2 && second < yearSeconds && second-i.from < slackSeconds {
				return false
			}
		}
	}
	return true
}

// followsEnd reports whether the last interval starts at the time in the second column of the
// previous one. That proves nothing if the previous one starts at 0, where length and end are equal.
func followsEnd(intervals []interval) bool {
	if len(intervals) < 2 {
		return false
	}
	previous, last := intervals[len(intervals)-2], intervals[len(intervals)-1]
	return previous.from > slackSeconds && math.Abs(previous.to-previous.from-last.from) < slackSeconds
}

// hasTimes reports whether the times of all intervals were set, so that they give a rate and a
// series. A program that uses no Recorder must set them itself, and many don't. Unset times are the
// greatest number and 0 in Java and JavaScript, which makes the length negative. In Python and .NET
// they are 0, so that an interval has no length, or reaches from 1970 to the present.
func hasTimes(intervals []interval) bool {
	if slices.ContainsFunc(intervals, func(i interval) bool { return i.untimed }) {
		return false
	}
	hasLength := slices.ContainsFunc(intervals, func(i interval) bool { return i.to > i.from })
	return hasLength && runningSeconds(intervals) < yearSeconds
}
