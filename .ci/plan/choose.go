package main

type verdict string

const (
	touched verdict = "touched"
	itsTurn verdict = "turn"
	later   verdict = "later"
)

// budgetSeconds is the CPU time that all checks together may cost before untouched ones lose their
// turn. It keeps .ci/run below 15 minutes on two cores, unless the touched checks alone exceed it.
const budgetSeconds = 500

// turn selects one in share of a list's items. It depends only on the commit, so a run can be repeated.
type turn struct {
	share  int
	commit int // the first digits of the commit's hash
}

func (t turn) includes(item int) bool { return item%t.share == t.commit%t.share }

// part selects a part of a check that is too long to run whole. It is independent of includes, or a
// check would run the same part at each of its turns.
func (t turn) part() int { return t.commit / t.share % t.share }

// choose returns a verdict for each check.
func choose(checks []check, changed changes, now turn) []verdict {
	verdicts := make([]verdict, len(checks))
	spent := 0
	for i, c := range checks {
		verdicts[i] = later
		if changed.include(c.watches) {
			verdicts[i] = touched
			spent += c.seconds
		}
	}
	for i, c := range checks {
		affordable := now.share == 1 || spent+c.seconds <= budgetSeconds
		if verdicts[i] == later && now.includes(i) && affordable {
			verdicts[i] = itsTurn
			spent += c.seconds
		}
	}
	return verdicts
}
