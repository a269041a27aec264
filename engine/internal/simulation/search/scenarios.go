package search

// The clusters.
var (
	three       = cluster{first: members{voters: "123"}}
	threeByTerm = cluster{first: members{voters: "123"}, oneLeaderPerTerm: true, noPreVote: true}
	withWitness = cluster{first: members{voters: "123"}, witness: 3}
	withLearner = cluster{first: members{voters: "123", learners: "4"}}
	withLeases  = cluster{first: members{voters: "123"}, leases: true, noPreVote: true}
	repeating   = cluster{first: members{voters: "123"}, repeatsTerms: true}
	two         = cluster{first: members{voters: "12"}}
	soleVoter   = cluster{first: members{voters: "2", learners: "1"}}
	fewCommit   = cluster{first: members{voters: "1234", election: 3, write: 2}}
	fewElect    = cluster{first: members{voters: "1234", election: 2, write: 3}}
	oneElects   = cluster{first: members{voters: "123", election: 1, write: 3}}

	// shrinking removes a follower or the leader, or demotes the leader. The last change is unsafe.
	shrinking = cluster{first: members{voters: "123"}, changes: []members{
		{voters: "12"}, {voters: "13"}, {voters: "13", learners: "2"}, {voters: "123", election: 1, write: 1},
	}}
	// parting removes the leader of two, which the other node needs until it has that entry.
	parting = cluster{first: two.first, changes: []members{{voters: "1"}}}
	// growing adds a node as a learner and promotes it. The promotion alone must be refused.
	growing = cluster{first: members{voters: "12"}, changes: []members{
		{voters: "12", learners: "3"}, {voters: "123"},
	}}
	growingByWitness = cluster{first: growing.first, changes: growing.changes, witness: 3}
	// moving replaces all voters, so that the halves of the joint membership have no node in
	// common.
	moving = cluster{first: members{voters: "2", learners: "13"}, changes: []members{{voters: "13"}}}
	// replacing exchanges one voter for the learner.
	replacing = cluster{first: withLearner.first, changes: []members{{voters: "124"}, {voters: "134"}}}
	// onHosts is a new group of three hosts. They know a fourth, which can take the place of the
	// third.
	onHosts = cluster{first: three.first, hosts: true, changes: []members{withLearner.first, {voters: "124"}}}
	// onOtherHosts lets the fourth take the place of the second.
	onOtherHosts = cluster{first: three.first, hosts: true, changes: []members{withLearner.first, {voters: "134"}}}
)

// The clusters that begin with imports. That of state C lies beyond all entries that a search
// writes.
var (
	importA = beginning{state: 'A', index: 3}
	importB = beginning{state: 'B', index: 3}
	importC = beginning{state: 'C', index: 12}

	sameIndex    = importing(importA, importB, importB)
	twoAges      = importing(importA, importA, importC)
	besideEmpty  = importing(importA, importB, beginning{})
	besideFirst  = importing(beginning{initialized: true}, beginning{}, importC)
	besideOld    = importing(beginning{state: 'A', index: 1}, beginning{state: 'A', index: 1}, importA)
	besideStored = importing(importA, importA, beginning{state: 'B', index: 4, stored: true})
)

func importing(beginnings ...beginning) cluster {
	return cluster{first: three.first, beginnings: beginnings}
}

// The starts.
const (
	// copied and backedUp give each node a copy of its disk: one of a running node, or of a closed
	// one.
	copied   = "copy1 copy2 copy3 "
	backedUp = "backup1 settle backup3 settle backup2 settle beat2 settle "
	// lagging commits an entry that node 3 has missed.
	lagging = "write2 talk12 cut23 "
	// deposed elects node 1 while node 2, which has an uncommitted entry, notices nothing.
	deposed = "write2 cut12 cut23 elect1 talk13 "
	// abandoning restores nodes 1 and 3, which go on without the entries that node 2 has committed.
	abandoning = copied + "write2 write2 write2 settle restore1 restore3 elect1 talk13 beat1 talk13 "
	// abandoningLater does the same to node 3 alone, and the abandoned log ends in the later leader
	// ID.
	abandoningLater = copied + "lapse2 elect2 talk23 write2 write2 write2 talk23 cut12 restore3 elect1 talk13 beat1 talk13 "
	// succeeded restores node 1 after it has committed an entry as leader. Node 2 has noticed
	// neither.
	succeeded = backedUp + "elect1 talk13 restore1 "
	// twoRestored restores hosts 1 and 3 before the group exists. allAsked lets both learn that.
	twoRestored = "copy1 copy3 crash1 crash3 restore1 restore3 tell1 tell3 "
	allAsked    = "ask12 ask13 ask14 ask31 ask32 ask34 "
	// twoLost restores the hosts that formed the group, after host 4 has replaced host 2. To host
	// 1, all first voters now say that the group is new, and host 4 is as silent as one that was
	// replaced.
	twoLost = "copy1 copy2 init2 elect2 talk12 change2.0 talk12 talk24 talk12 change2.1 talk12 talk24 talk12 talk24 talk14 " +
		"write4 talk14 cut13 cut23 cut34 restore1 restore2 tell1 tell2 ask12 ask13 ask21 ask23 init3 "
	// formedWithout3 restores host 1 to before the group, in which it has committed entries with
	// host 2.
	formedWithout3 = "copy1 init2 elect2 talk12 cut23 restore1 tell1 "
	// movedTo4 does so after host 4 has replaced host 3. Of the first voters, none has the last
	// entry.
	movedTo4 = "copy1 init2 elect2 settle change2.0 settle change2.1 settle elect1 settle write1 talk14 restore1 tell1 "
	// overwritable is figure 8 of the Raft paper: nodes 2 and 3 have different uncommitted entries
	// at one index, of which that of node 3 is the later one. Node 2 leads again, and has begun to
	// send its entry to node 1.
	overwritable = "write2 cut12 cut23 elect3 split31.4 crash3 crash2 elect2 talk12 elect2 split21.8 "
)

// Scenarios returns all scenarios, the cheap ones first.
func Scenarios() []Scenario {
	var all []Scenario
	for effort, set := range [...][]Scenario{Seconds: ofSeconds, Minutes: ofMinutes, Hour: ofAnHour} {
		for _, s := range set {
			s.Effort = Effort(effort)
			all = append(all, s)
		}
	}
	return all
}

var ofSeconds = []Scenario{
	// Elections and replication.
	{Name: "elect", cluster: three, heals: true, bounds: bounds{writes: 1, elections: 1}},
	{Name: "term", cluster: threeByTerm, bounds: bounds{elections: 2}},
	{Name: "stall", cluster: three, bounds: bounds{writes: 1, elections: 1, stalls: 1}},
	{Name: "resend", cluster: three, start: "write2 write2 split21.1", heals: true, bounds: bounds{crashes: 1}},
	{Name: "deposed", cluster: three, start: deposed, heals: true, bounds: bounds{crashes: 1}},
	{Name: "truncate", cluster: fewElect, start: "write2 write2 talk12 cut12 elect3 talk34 talk13", bounds: bounds{crashes: 1}},
	{Name: "late-answer", cluster: fewElect, start: "write2 write2 split21.1 elect3 talk34 talk23 elect2", bounds: bounds{}},
	{Name: "packets", cluster: threeByTerm, bounds: bounds{writes: 2, packets: unlimited}},
	{Name: "transfer", cluster: three, heals: true, bounds: bounds{writes: 1, transfers: 1}},

	// Other clusters.
	{Name: "witness", cluster: withWitness, heals: true, bounds: bounds{writes: 1, stalls: 1, crashes: 1}},
	{Name: "witness-elect", cluster: withWitness, heals: true, bounds: bounds{writes: 1, elections: 1}},
	{Name: "learner", cluster: withLearner, bounds: bounds{writes: 1, elections: 1}},
	{Name: "sole-voter", cluster: soleVoter, heals: true, bounds: bounds{writes: 1, crashes: 1, stalls: 1}},
	{Name: "few-commit", cluster: fewCommit, heals: true, bounds: bounds{writes: 1}},
	{Name: "few-elect", cluster: fewElect, heals: true, bounds: bounds{writes: 1}},

	// Changes of the membership, and snapshots.
	{Name: "shrink", cluster: shrinking, heals: true, bounds: bounds{changes: 1}},
	{Name: "shrink-elect", cluster: shrinking, bounds: bounds{changes: 1, elections: 1}},
	{Name: "shrink-early", cluster: shrinking, start: "elect1 split13.4", bounds: bounds{changes: 1}},
	{Name: "part", cluster: parting, heals: true, bounds: bounds{changes: 1, crashes: 1, splits: 1}},
	{Name: "grow", cluster: growing, heals: true, bounds: bounds{changes: 2, crashes: 1}},
	{Name: "grow-witness", cluster: growingByWitness, heals: true, bounds: bounds{changes: 2, purges: 1}},
	{Name: "move", cluster: moving, heals: true, bounds: bounds{changes: 1, elections: 1}},
	{Name: "replace", cluster: replacing, bounds: bounds{changes: 1}},
	{Name: "snapshot", cluster: three, start: lagging, heals: true, bounds: bounds{purges: 1, writes: 1, ticks: 1}},
	{Name: "late-snapshot", cluster: three, start: lagging + "snapshot2 talk23 cut23 beat2 write2", bounds: bounds{ticks: 2}},

	// Reads. In the early ones, node 1 is elected before it learns that its last entry is
	// committed.
	{Name: "read", cluster: three, bounds: bounds{writes: 1, elections: 1, reads: 1}},
	{Name: "read-early", cluster: three, start: "write2 split21.2 elect1 split13.4", bounds: bounds{reads: 1}},
	{Name: "read-learner", cluster: withLearner, start: "elect1 talk13", bounds: bounds{reads: 1}},
	{Name: "lease", cluster: withLeases, bounds: bounds{elections: 1, reads: 1, ticks: 1}},
	{Name: "lease-early", cluster: withLeases, start: "write2 split21.2 timeout campaign1 split13.2 split13.2 stall3 talk13 beat1", bounds: bounds{reads: 1}},
	{Name: "lease-forget", cluster: withLeases, start: "forget1 forget3", bounds: bounds{elections: 1, reads: 1}},
	{Name: "lease-transfer", cluster: withLeases, bounds: bounds{transfers: 1, reads: 1, splits: 1}},
	{Name: "lease-late-answer", cluster: withLeases, start: "beat2 split21.1 timeout", bounds: bounds{elections: 1, reads: 1, splits: 1}},
	{Name: "lease-late-transfer", cluster: withLeases, start: "transfer21 timeout lane21.2 split12.1", bounds: bounds{reads: 1, splits: 1}},

	// Different imports.
	{Name: "import", cluster: sameIndex, start: "settle", heals: true, bounds: bounds{elections: 1}},
	{Name: "import-behind", cluster: twoAges, start: "elect1 talk12", heals: true, bounds: bounds{writes: 1}},
	{Name: "import-replaced", cluster: twoAges, start: "elect1 talk12 settle beat1 settle write1 split13.1", bounds: bounds{crashes: 1}},

	// Restored disks.
	{Name: "restore-pair", cluster: two, start: "copy1 copy2", heals: true, bounds: bounds{writes: 1, elections: 1, restores: 1}},
	{Name: "restore-pair-stall", cluster: two, start: "backup1 settle backup2 settle beat2 settle stall1 write2 talk12 restore2", heals: true, bounds: bounds{crashes: 1}},
	{Name: "restore-two", cluster: three, start: backedUp, heals: true, bounds: bounds{writes: 1, restores: 2}},
	{Name: "restore-restart", cluster: three, start: copied + lagging + "beat2 talk12 restore2", bounds: bounds{elections: 1, closes: 1}},
	{Name: "restore-deposed", cluster: three, start: succeeded, bounds: bounds{writes: 1, reads: 1}},
	{Name: "restore-remove", cluster: shrinking, start: backedUp + "elect1 talk13 restore1", bounds: bounds{writes: 1, changes: 1}},
	{Name: "restore-winner", cluster: repeating, start: backedUp + "elect1 split13.4 restore1", bounds: bounds{elections: 1}},
	{Name: "restore-holder", cluster: three, start: backedUp + lagging + "restore1", bounds: bounds{elections: 1}},
	{Name: "restore-candidate", cluster: three, start: "backup1 settle " + lagging + "restore1", bounds: bounds{elections: 1}},
	{Name: "restore-voter", cluster: threeByTerm, start: backedUp + lagging + "restore1 split13.1", bounds: bounds{elections: 1}},
	{Name: "restore-late", cluster: three, start: copied + "elect1 talk13 beat1 talk13 restore1", bounds: bounds{writes: 1}},
	{Name: "restore-leader", cluster: three, start: "copy2 write2 split21.2 cut23 restore2", bounds: bounds{writes: 1, elections: 1}},
	{Name: "restore-own-vote", cluster: oneElects, start: "copy2 write2 talk21 talk23 restore2", heals: true, bounds: bounds{writes: 1, elections: 1}},
	{Name: "restore-hasty", cluster: three, start: "copy2 " + lagging + "lapse3 restore2 campaign3", bounds: bounds{writes: 1}},
	{Name: "restore-lost-term", cluster: three, start: "copy2 lapse2 elect2 talk12 write2 talk12 cut23 restore2", bounds: bounds{writes: 1, elections: 1}},
	{Name: "restore-denial", cluster: three, start: "copy1 stall2 write2 talk12 restore1", heals: true, bounds: bounds{writes: 1}},

	// New groups on restored hosts.
	{Name: "host-new", cluster: onHosts, start: twoRestored + allAsked + "init2", heals: true, bounds: bounds{elections: 1, crashes: 1}},
	{Name: "host-new-unasked", cluster: onHosts, start: twoRestored + "init2", bounds: bounds{elections: 1, inits: 1}},
	{Name: "host-formed", cluster: onHosts, start: formedWithout3 + "ask13 ask14 init3", heals: true, bounds: bounds{elections: 2}},
	{Name: "host-two-lost", cluster: onOtherHosts, start: twoLost + "elect3 talk13 talk23 elect3 talk13 talk23", bounds: bounds{elections: 1}},
	{Name: "host-moved", cluster: onHosts, start: movedTo4 + "elect2 talk12 talk13", bounds: bounds{elections: 1}},

	// Logs that a cluster has given up.
	{Name: "forked", cluster: repeating, start: copied + "write2 elect3 talk13 restore1 wait1 talk12", heals: true, bounds: bounds{closes: 1}},
	{Name: "forked-early", cluster: three, start: copied + "write2 elect3 talk13 restore1 talk12", heals: true, bounds: bounds{closes: 1}},
	{Name: "reused", cluster: repeating, start: "backup2 wait2 wait2 talk12 write2 split21.1 restore2 wait2 wait2 talk23", heals: true, bounds: bounds{writes: 2, ticks: 1}},
	{Name: "abandoned", cluster: three, start: abandoning, heals: true, bounds: bounds{closes: 1}},
	{Name: "abandoned-later", cluster: three, start: abandoningLater + "close1 close3", heals: true, bounds: bounds{closes: 1}},
	{Name: "abandoned-later-witness", cluster: withWitness, start: abandoningLater + "close1 close3", heals: true, bounds: bounds{closes: 1}},
}

var ofMinutes = []Scenario{
	{Name: "import-ages", cluster: twoAges, heals: true, bounds: bounds{elections: 1}},
	{Name: "import-first", cluster: besideFirst, heals: true, bounds: bounds{elections: 1}},
	{Name: "import-old", cluster: besideOld, heals: true, bounds: bounds{elections: 1}},
	{Name: "import-stored", cluster: besideStored, heals: true, bounds: bounds{elections: 1}},
	{Name: "import-late", cluster: twoAges, start: "elect1 talk12", bounds: bounds{writes: 1, crashes: 1}},
	{Name: "import-elect", cluster: sameIndex, start: "settle elect1", heals: true, bounds: bounds{elections: 1}},
	{Name: "import-crash", cluster: sameIndex, start: "settle elect1 talk12", heals: true, bounds: bounds{crashes: 1}},
	{Name: "import-late-crash", cluster: twoAges, start: "elect1 talk12", heals: true, bounds: bounds{stalls: 1, crashes: 1}},
	{Name: "import-read", cluster: twoAges, start: "elect1 talk12", bounds: bounds{writes: 1, reads: 1}},
	{Name: "crash", cluster: three, heals: true, bounds: bounds{writes: 1, elections: 1, crashes: 1}},
	{Name: "figure-eight", cluster: three, start: overwritable, bounds: bounds{elections: 1, packets: 2}},
	{Name: "elect-twice", cluster: three, heals: true, bounds: bounds{writes: 1, elections: 2}},
	{Name: "close", cluster: three, heals: true, bounds: bounds{writes: 1, closes: 2}},
	{Name: "term-crash", cluster: threeByTerm, bounds: bounds{elections: 2, crashes: 1}},
	{Name: "snapshot-elect", cluster: three, start: lagging, heals: true, bounds: bounds{purges: 2, elections: 1}},
	{Name: "witness-snapshot", cluster: withWitness, start: lagging, heals: true, bounds: bounds{purges: 1, elections: 1, crashes: 1}},
	{Name: "move-crash", cluster: moving, heals: true, bounds: bounds{changes: 1, elections: 1, crashes: 1, splits: 1}},
	{Name: "replace-elect", cluster: replacing, bounds: bounds{changes: 1, elections: 1}},
	{Name: "few-commit-elect", cluster: fewCommit, heals: true, bounds: bounds{writes: 1, elections: 1}},
	{Name: "few-elect-elect", cluster: fewElect, heals: true, bounds: bounds{writes: 1, elections: 1}},

	{Name: "restore", cluster: three, start: copied, heals: true, bounds: bounds{writes: 1, elections: 1, restores: 1}},
	{Name: "restore-backup", cluster: three, start: backedUp, heals: true, bounds: bounds{writes: 1, elections: 1, restores: 1}},
	{Name: "restore-witness", cluster: withWitness, start: backedUp, heals: true, bounds: bounds{writes: 1, restores: 2}},
	{Name: "restore-resume", cluster: three, start: "backup2 wait2 wait2 talk12 write2 write2 talk12 restore2 wait2 wait2", heals: true, bounds: bounds{writes: 2, splits: 1}},
	{Name: "restore-split", cluster: three, start: copied, bounds: bounds{writes: 1, elections: 1, restores: 1, splits: 1}},
	{Name: "restore-majority", cluster: three, start: copied, heals: true, bounds: bounds{writes: 1, elections: 1, restores: 2}},
	{Name: "restore-term", cluster: threeByTerm, start: copied, heals: true, bounds: bounds{elections: 2, restores: 1}},
	{Name: "restore-read", cluster: three, start: copied, bounds: bounds{elections: 1, restores: 1, reads: 1}},
	{Name: "restore-snapshot", cluster: three, start: copied, heals: true, bounds: bounds{writes: 1, restores: 2, purges: 1}},
	{Name: "restore-learner", cluster: withLearner, start: "copy1 copy2", heals: true, bounds: bounds{writes: 1, restores: 2}},
	{Name: "restore-learner-backup", cluster: withLearner, start: backedUp, heals: true, bounds: bounds{writes: 1, restores: 2}},
	{Name: "restore-change", cluster: shrinking, start: "copy1 copy2", heals: true, bounds: bounds{changes: 1, elections: 1, restores: 1}},
	{Name: "restore-stall", cluster: three, start: "copy1 write2 talk12 cut23 restore1", heals: true, bounds: bounds{stalls: 1, crashes: 1}},
	{Name: "host-new-elect", cluster: onHosts, start: twoRestored + allAsked + "init2", heals: true, bounds: bounds{elections: 2, crashes: 1}},
	{Name: "host-formed-ask", cluster: onHosts, start: formedWithout3, heals: true, bounds: bounds{elections: 2, inits: 1, asks: 2}},
	{Name: "host-voted", cluster: onHosts, start: "copy1 init2 init3 elect3 split31.3 restore1 tell1", heals: true, bounds: bounds{elections: 2}},
	{Name: "abandoned-elect", cluster: three, start: abandoning, heals: true, bounds: bounds{closes: 2, elections: 1}},
	{Name: "abandoned-witness", cluster: withWitness, start: abandoning, heals: true, bounds: bounds{closes: 2, elections: 1}},
}

var ofAnHour = []Scenario{
	{Name: "large-crash", cluster: three, bounds: bounds{writes: 1, elections: 2, crashes: 1}},
	{Name: "large-stall", cluster: three, heals: true, bounds: bounds{writes: 1, elections: 1, stalls: 1, crashes: 1}},
	{Name: "large-split", cluster: three, bounds: bounds{writes: 1, elections: 2, splits: 1}},
	{Name: "large-packets", cluster: threeByTerm, bounds: bounds{writes: 1, elections: 1, packets: unlimited}},
	{Name: "large-cut", cluster: three, heals: true, bounds: bounds{writes: 1, elections: 1, cuts: 1, transfers: 1}},
	{Name: "large-snapshot", cluster: three, start: lagging, heals: true, bounds: bounds{writes: 1, purges: 1, elections: 1, crashes: 1}},
	{Name: "large-shrink", cluster: shrinking, heals: true, bounds: bounds{changes: 2, elections: 2}},
	{Name: "large-grow", cluster: growingByWitness, heals: true, bounds: bounds{writes: 1, changes: 2, elections: 1, purges: 1, crashes: 1}},
	{Name: "large-replace", cluster: replacing, heals: true, bounds: bounds{changes: 1, elections: 1, splits: 1}},
	{Name: "large-import-crash", cluster: sameIndex, start: "settle elect1", heals: true, bounds: bounds{stalls: 1, crashes: 1}},
	{Name: "large-import-empty", cluster: besideEmpty, start: "settle", heals: true, bounds: bounds{elections: 2}},
	{Name: "large-import-ages", cluster: twoAges, start: "elect1", heals: true, bounds: bounds{elections: 1}},
	{Name: "large-import-old", cluster: besideOld, start: "elect1", heals: true, bounds: bounds{elections: 1}},
	{Name: "large-read", cluster: three, bounds: bounds{writes: 1, elections: 1, reads: 2, splits: 1}},
	{Name: "large-lease", cluster: withLeases, bounds: bounds{elections: 1, reads: 1, ticks: 2, transfers: 1}},

	{Name: "large-restore-close", cluster: three, start: copied, bounds: bounds{writes: 1, elections: 1, restores: 1, closes: 1}},
	{Name: "large-restore-crash", cluster: three, start: backedUp, bounds: bounds{writes: 1, elections: 1, restores: 1, crashes: 1}},
	{Name: "large-restore-elect", cluster: three, start: copied, bounds: bounds{writes: 1, elections: 2, restores: 1}},
	{Name: "large-restore-stall", cluster: three, start: copied, bounds: bounds{writes: 1, elections: 1, restores: 1, stalls: 1}},
	{Name: "large-restore-tick", cluster: three, start: backedUp, bounds: bounds{writes: 1, elections: 1, restores: 1, ticks: 2}},
	{Name: "large-restore-split", cluster: three, start: backedUp, heals: true, bounds: bounds{writes: 1, elections: 1, restores: 1, splits: 1}},
	{Name: "large-restore-copy", cluster: three, heals: true, bounds: bounds{writes: 1, elections: 1, copies: 1, restores: 2}},
	{Name: "large-restore-majority", cluster: three, start: backedUp, heals: true, bounds: bounds{writes: 1, elections: 1, restores: 2}},
	{Name: "large-restore-witness", cluster: withWitness, start: copied, heals: true, bounds: bounds{writes: 2, elections: 1, restores: 2}},
	{Name: "large-restore-learner", cluster: withLearner, start: "copy1 copy2", heals: true, bounds: bounds{writes: 1, elections: 1, restores: 1}},
	{Name: "large-restore-snapshot", cluster: three, start: copied, heals: true, bounds: bounds{writes: 1, elections: 1, restores: 1, purges: 1}},
	{Name: "large-restore-change", cluster: shrinking, start: backedUp, bounds: bounds{writes: 1, elections: 1, restores: 1, changes: 1}},
	{Name: "large-restore-lease", cluster: withLeases, start: copied, bounds: bounds{elections: 1, reads: 1, ticks: 2, restores: 1}},
	{Name: "large-host-crash", cluster: onHosts, start: twoRestored + allAsked + "init2 elect2 talk12 talk13", heals: true, bounds: bounds{elections: 1, stalls: 1, crashes: 1}},

	// These may outgrow the room of a search.
	{Name: "huge-crash", cluster: three, bounds: bounds{writes: 1, elections: 2, stalls: 1, crashes: 1}},
	{Name: "huge-change", cluster: replacing, bounds: bounds{writes: 1, changes: 1, elections: 1, crashes: 1}},
	{Name: "huge-restore-elect", cluster: three, start: backedUp, heals: true, bounds: bounds{writes: 1, elections: 2, restores: 2}},
	{Name: "huge-restore-close", cluster: three, start: copied, bounds: bounds{writes: 1, elections: 1, restores: 2, closes: 1}},
	{Name: "huge-restore-split", cluster: threeByTerm, start: backedUp, bounds: bounds{writes: 1, elections: 2, restores: 1, splits: 1}},
	{Name: "huge-restore-stall", cluster: three, start: backedUp + lagging, heals: true, bounds: bounds{elections: 1, restores: 1, stalls: 1, crashes: 1}},
}
