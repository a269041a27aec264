package storagetest

import "testing"

const bugOfThoseThatForget = "the incarnation outlives what was promised"

// brokenLogs lists bugs, each with the case that must find it.
var brokenLogs = []struct{ bug, found string }{
	{"the incarnation is zero", "start/the incarnation is never zero"},
	{"the incarnation is made at each opening", "start/the incarnation stays"},
	{bugOfThoseThatForget, "start/a log that forgets gets a new incarnation"},
	{"all places have one incarnation", "start/two places have two incarnations"},
	{"it knows a peer already", "start/a new log knows no peers"},
	{"one log for all groups", "start/groups are independent"},
	{"an empty log has a commit", "start/a new log is empty"},
	{"votes are forgotten", "vote/a vote alone is kept"},
	{"the first vote stays", "vote/the newest vote counts"},
	{"committed is forgotten", "vote/whether a vote is committed is kept"},
	{"votes have 32 bits", "vote/the largest ids are kept"},
	{"a vote with a frame is lost", "vote/a vote with a frame"},
	{"a truncation wipes the vote", "vote/a vote outlives every change of the entries"},
	{"a jump wipes the vote", "vote/a vote outlives every change of the entries"},
	{"votes need no HasVote", "vote/a vote without HasVote is ignored"},
	{"entries are forgotten", "append/one entry"},
	{"it keeps the caller's write", "append/one entry"},
	{"the sizes of frames are not known", "append/frames of many sizes"},
	{"the newest frame is kept alone", "append/frames of many sizes"},
	{"the second life takes no entries", "append/after reopening"},
	{"kinds are forgotten", "append/every kind of entry"},
	{"empty entries are dropped", "append/entries without data"},
	{"frames are unpacked", "append/a frame keeps its bytes"},
	{"frames without entries are refused", "append/frames without their entries"},
	{"frames of megabytes are refused", "append/a frame of megabytes"},
	{"fresh frames are not in memory", "append/new frames are in memory at once"},
	{"a frame of another leader is refused", "append/entries of several leaders"},
	{"only the first index finds its frame", "read/any index finds its frame"},
	{"beyond its end it finds the last frame", "read/nothing beyond the ends"},
	{"a read of nothing finds nothing", "read/nothing beyond the ends"},
	{"ReadFrame reads no fresh frames", "read/ReadFrame returns frames in memory too"},
	{"a read finds the frame before", "read/any index finds its frame"},
	{"a read is answered twice", "read/ReadFrame returns frames in memory too"},
	{"a read is not answered", "read/many concurrent reads"},
	{"old frames are not read", "read/old frames of a long log"},
	{"old frames rot", "read/old frames of a long log"},
	{"the third read is lost", "read/during writes"},
	{"truncations are ignored", "truncate/everything"},
	{"truncations are lost at a restart", "truncate/between two frames"},
	{"the frame comes before the truncation", "truncate/a conflict at the same index"},
	{"a truncation leaves one more", "truncate/inside a frame"},
	{"a truncation takes one more", "truncate/after the last entry"},
	{"a truncation takes the whole frame", "truncate/inside a frame"},
	{"a truncation leaves the whole frame", "truncate/twice inside one frame"},
	{"a log is never emptied", "truncate/everything"},
	{"a truncation behind the end panics", "truncate/an empty log"},
	{"old frames can't be cut", "truncate/inside an old frame"},
	{"a truncation to the base is ignored", "purge/later entries can be truncated"},
	{"purges are ignored", "purge/a part"},
	{"purges are lost at a restart", "purge/all but one frame"},
	{"a purge takes everything", "purge/the first entry"},
	{"a purge leaves one frame", "purge/purged entries can't be read"},
	{"a purge takes one frame", "purge/old entries of a long log"},
	{"a purge of everything is ignored", "purge/everything"},
	{"the purge comes before the frame", "purge/together with its last frame"},
	{"the base of a purge has no membership", "membership/in the base, once purged"},
	{"the base has no leader", "purge/entry by entry"},
	{"jumps are ignored", "jump/far ahead"},
	{"jumps are lost at a restart", "jump/just ahead"},
	{"a jump can't go back", "jump/back, over later entries"},
	{"a jump is only taken by an empty log", "jump/to the last index"},
	{"a jump is only taken by a log with entries", "jump/an empty log"},
	{"a second jump is ignored", "jump/twice"},
	{"a jump goes one too far", "jump/far ahead"},
	{"a jump keeps what follows", "jump/back, over later entries"},
	{"a frame behind a jump is lost", "jump/with vote, frame and purge in one write"},
	{"a jump wipes every group", "jump/another group is unaffected"},
	{"the base of a jump has no membership", "membership/in the base of a jump"},
	{"memberships come backwards", "membership/from the log, in order"},
	{"memberships are not found", "membership/truncated ones are gone"},
	{"a large membership is cut", "membership/of every member"},
	{"commits are forgotten", "commit/is saved with a frame"},
	{"the saved commit is the last index", "commit/is never higher than submitted"},
	{"commits are shared", "commit/is separate for each group"},
	{"a write without records is not reported", "commit/alone is reported too"},
	{"nothing is reported", "reports/every write is reported"},
	{"every tenth write is not reported", "reports/in order, none before it was submitted"},
	{"reports come backwards", "reports/in order, none before it was submitted"},
	{"a report runs ahead", "reports/in order, none before it was submitted"},
	{"a report comes with the next write", "reports/every write is reported"},
	{"writes are counted", "reports/sequence numbers may have gaps"},
	{"every group is told", "reports/each group gets its own"},
	{"peers are forgotten", "peers/are stored"},
	{"the first peer stays", "peers/the newest incarnation counts"},
	{"Peers returns its own map", "peers/the map from Peers belongs to the caller"},
	{"done is never called", "peers/are stored"},
	{"a peer wipes the entries", "peers/between writes of groups"},
	{"peers are remembered after Close", "peers/not after Close"},
	{"what Close finds is lost", "close/makes waiting writes durable"},
	{"a group's reports wait for Close", "reports/every write is reported"},
	{"a closed log goes on reporting", "close/no report after Close"},
	{"Close fails", "start/a new log is empty"},
	{"no close is clean", "close/CleanClose is true"},
	{"a closed log goes on", "close/a closed log opens no group"},
	{"a group opens twice", "close/a group is opened once"},
	{"a place opens twice", "close/a place is opened once"},
	{"groups that are not open are lost", "close/unopened groups are kept"},
	{"a group's second life is empty", "append/after reopening"},
	{"written at Close", "crash/reported writes are kept"},
	{"half of the writes are lost in a crash", "crash/reported writes are kept"},
	{"every close is clean", "crash/CleanClose is false"},
	{"a seal counts for ever", "crash/right after opening"},
	{"a closed group stays open", "reopen/a group keeps everything"},
	{"a group that opens again is clean", "reopen/a group keeps everything"},
	{"a group that is closed loses its last frame", "reopen/closing a group makes its writes durable"},
	{"a closed group is told of the others", "reopen/a closed group gets no reports"},
	{"closing a group wipes the newest frame of the others", "reopen/during writes of another group"},
	{"removals are ignored", "remove/a group that never voted"},
	{"a removal forgets the vote", "remove/only the vote is left"},
	{"a removal keeps the base", "remove/only the vote is left"},
	{"a removal takes the other groups", "remove/another group is unaffected"},
	{"removals are not counted", "remove/the group starts again"},
	{"a removal is forgotten at a restart", "remove/long ago"},
	{"a removal is not written", "remove/a removal outlives a power cut"},
	{"groups share a buffer", "together/two groups"},
	{"two that remember a peer at once lose one", "together/peers during writes"},
	{"groups share a buffer", "together/groups are opened during writes"},
	{"a truncation forgets the reads before it", "together/reads during truncations"},
	{"a read looks for its place before the writes, and there after them", "together/reads during truncations"},
	{"a read looks for its place before the writes, and there after them", "together/reads during purges"},
	{"errors are ignored", "poison/every group gets the error once"},
	{"an error is told twice", "poison/every group gets the error once"},
	{"only the writer is told", "poison/every group gets the error once"},
	{"an error is forgotten", "poison/nothing is acknowledged afterwards"},
	{"Close hides an error", "poison/nothing is acknowledged afterwards"},
}

// tryLog runs one case against a toy log and returns what was wrong.
func tryLog(t *testing.T, bug string, forgets bool, one logCase) string {
	c := LogConfig{New: toyPlace(bug, forgets), Forgets: forgets, Removes: true, Patience: shortTimeout}
	problems, _ := attempt(t, func(t testing.TB) string { return c.runLog(t, one) })
	return problems
}

// TestBrokenLogs: a correct log passes every case, each broken one fails the expected case, and
// every case can fail.
func TestBrokenLogs(t *testing.T) {
	cases := map[string]logCase{}
	for _, group := range logGroups() {
		for _, one := range group.cases {
			cases[group.name+"/"+one.name] = one
			for _, forgets := range []bool{false, true} {
				if problems := tryLog(t, "", forgets, one); problems != "" {
					t.Errorf("a log that is right (forgets: %v) fails %s/%s: %s", forgets, group.name, one.name, problems)
				}
			}
		}
	}
	failed := map[string]bool{}
	for _, b := range brokenLogs {
		problems := tryLog(t, b.bug, b.bug == bugOfThoseThatForget, cases[b.found])
		if problems == "" {
			t.Errorf("%s: %q does not find it", b.bug, b.found)
		}
		failed[b.found] = true
	}
	for name, one := range cases {
		for i := 0; i < len(brokenLogs) && !failed[name]; i++ {
			failed[name] = tryLog(t, brokenLogs[i].bug, false, one) != ""
		}
		if !failed[name] {
			t.Errorf("no broken log fails %q", name)
		}
	}
	t.Logf("%d cases, %d broken logs", len(cases), len(brokenLogs))
}
