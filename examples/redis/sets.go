package main

import "strings"

func sadd(e *execution) {
	s, n := change[set](e, e.args[1]), 0
	for _, member := range e.args[2:] {
		if s.put(member, struct{}{}) {
			n++
		}
	}
	if n > 0 {
		e.update(e.args[1], s)
	}
	e.int(n)
}

func srem(e *execution) { deleteFrom(e, change[set](e, e.args[1])) }

func sisMember(e *execution) { e.bool(read[set](e, e.args[1]).has(e.args[2])) }

func smisMember(e *execution) {
	s := read[set](e, e.args[1])
	e.array(len(e.args) - 2)
	for _, member := range e.args[2:] {
		e.bool(s.has(member))
	}
}

func scard(e *execution) { e.int(read[set](e, e.args[1]).Len()) }

func smembers(e *execution) { e.members(read[set](e, e.args[1])) }

func (e *execution) members(s *set) {
	e.set(s.Len())
	for entry := range s.entries.all {
		e.bulk(entry.key)
	}
}

// combine serves SINTER, SUNION and SDIFF, and those that store the result.
func combine(e *execution) {
	name, isStored := strings.CutSuffix(e.args[0], "store")
	keys := e.args[1:]
	if isStored {
		keys = keys[1:]
	}
	all := make([]*set, len(keys))
	for i, key := range keys {
		all[i] = read[set](e, key)
	}
	result := all[0].clone()
	for _, other := range all[1:] {
		if name == "sunion" {
			for entry := range other.entries.all {
				result.put(entry.key, struct{}{})
			}
			continue
		}
		for entry := range all[0].entries.all {
			if other.has(entry.key) != (name == "sinter") {
				result.delete(entry.key)
			}
		}
	}
	if isStored {
		e.put(e.args[1], result, 0)
		e.int(result.Len())
	} else {
		e.members(result)
	}
}

func smove(e *execution) {
	from := change[set](e, e.args[1])
	if from.Len() == 0 {
		e.int(0)
		return
	}
	to := change[set](e, e.args[2])
	found := from.has(e.args[3])
	if found && e.args[1] != e.args[2] && !e.failed() {
		from.delete(e.args[3])
		e.update(e.args[1], from)
		to.put(e.args[3], struct{}{})
		e.update(e.args[2], to)
	}
	e.bool(found)
}

// chosenMax limits how many random members a command can ask for with repetitions.
const chosenMax = 1 << 20

// sampleSize reads how many random members are wanted; see chooseSome.
func (e *execution) sampleSize(i int) int64 {
	n := e.integer(i)
	if n < -chosenMax {
		e.fail("ERR value is out of range")
		return 0
	}
	return n
}

// chooseSome returns random positions below n: at most count different ones or, if count is
// negative, -count that may repeat.
func (e *execution) chooseSome(n int, count int64) (chosen []int) {
	switch {
	case n == 0:
		return nil
	case count < 0:
		for range -count {
			chosen = append(chosen, e.choose(n))
		}
		return chosen
	}
	used := map[int]bool{} // Floyd's algorithm: Bentley and Floyd, "A sample of brilliance", 1987
	for last := n - int(min(count, int64(n))); last < n; last++ {
		i := e.choose(last + 1)
		if used[i] {
			i = last
		}
		used[i] = true
		chosen = append(chosen, i)
	}
	return chosen
}

func srandMember(e *execution) {
	count, several := int64(1), len(e.args) > 2
	if len(e.args) > 3 {
		e.fail(syntax)
	} else if several {
		count = e.sampleSize(2)
	}
	s := read[set](e, e.args[1])
	chosen := e.chooseSome(s.Len(), count)
	if several {
		e.array(len(chosen))
	} else if len(chosen) == 0 {
		e.null()
	}
	for _, i := range chosen {
		e.bulk(s.entries.at(i).key)
	}
}

func spop(e *execution) {
	count, several := 1, len(e.args) > 2
	if len(e.args) > 3 {
		e.fail(syntax)
	} else if several {
		count = e.count(2)
	}
	s := change[set](e, e.args[1])
	var members []string
	for _, i := range e.chooseSome(s.Len(), int64(count)) {
		members = append(members, s.entries.at(i).key)
	}
	if several {
		e.set(len(members))
	} else if len(members) == 0 {
		e.null()
	}
	for _, member := range members {
		s.delete(member)
		e.bulk(member)
	}
	if len(members) > 0 {
		e.update(e.args[1], s)
	}
}

func sscan(e *execution) {
	members := read[set](e, e.args[1])
	s := e.scanner(2, members.Len())
	e.scanned(s, members.scan(s.cursor, s.count, func(member string, _ struct{}) { s.add(member) }))
}
