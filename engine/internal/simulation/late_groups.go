package simulation

// Programs open the groups of a host one by one, and may take long for each. A group that is still
// closed misses all that the host's other groups are told.

// opensLate reports whether a starting host leaves a node closed for now, and plans its start.
func (n *node) opensLate() bool {
	// A simulated host runs only while one of its nodes does.
	drawn := n.host.up && !n.s.healing && n.s.trial == nil && n.rng.IntN(4) == 0
	if !drawn && !n.keptClosed {
		return false
	}
	n.s.tracef("node %d opens group %d late", n.id, n.s.id)
	n.lateIn = n.host.life
	n.lossesWhileClosed = max(n.lossesWhileClosed, n.closing.losses())
	if drawn {
		n.startLater()
	}
	return true
}

// openAfterHostWasTold commits an entry with as few followers as possible, and restores the host of
// one of them. That host is told in another group, may restart, and only then opens this one, while
// the other holders are silent. It must not help to elect a node without the entry.
func (s *run) openAfterHostWasTold() {
	l, followers, m := s.restorable()
	if l == nil {
		return
	}
	holders, laggards := s.splitAtQuorum(l, followers, m)
	restored, silent := holders[len(holders)-1], holders[:len(holders)-1]
	if len(laggards) == 0 || restored.isAlone() {
		return
	}
	r := s.faults.rolls[ClassSetBack]
	restored.image = nil
	restored.takeImage()
	older := restored.image

	// The other groups are idle, so only a later epoch lets their peers notice the restore. The
	// laggards must miss that epoch, or they would tell the host in this group too.
	s.cutBetween(holders, laggards, 1)
	restored.stop()
	restored.start()
	s.within(2*s.shape.timeout, func() bool { return false })
	if s.over() || !l.leads() {
		s.cutBetween(holders, laggards, -1)
		return
	}
	entry, ok := s.writeAfterImages(l, []*node{restored})
	told := func() bool { return restored.toldInAnyGroup && !restored.disk.busy }
	ok = ok && older.isOf(restored.host)
	if ok {
		restored.crash(r, false)
		restored.image, restored.keptClosed = older, true
		restored.restoreWithLoss()
		restored.start()
		s.within(4*s.shape.timeout, told)
		restored.keptClosed = false
	}
	s.cutBetween(holders, laggards, -1)
	if !ok || !told() {
		restored.start()
		return
	}
	rest := append(laggards, restored)
	s.cutBetween(silent, rest, 1)
	if r.IntN(2) == 0 {
		restored.crash(r, r.IntN(2) == 0)
	}
	restored.start()
	s.within(10*s.shape.timeout, func() bool { return s.leadsWithout(entry) != nil })
	s.cutBetween(silent, rest, -1)
	s.keeps(entry, "a host that had lost it was told so in another group")
}
