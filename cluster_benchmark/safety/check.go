package safety

import (
	"cmp"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// Verdict is the outcome of a check.
type Verdict struct {
	Acknowledged uint64   `json:"acknowledged"`       // writes answered without an error
	Unknown      uint64   `json:"unknown"`            // writes with an unknown outcome
	Applied      []uint64 `json:"applied"`            // entries applied, per replica
	Hashes       []string `json:"state_hash"`         // hash of the applied entries, per replica
	OK           bool     `json:"ok"`                 // all checks ran and passed
	Reasons      []string `json:"reasons,omitempty"`  // violations, such as lost writes
	Unproven     []string `json:"unproven,omitempty"` // why something could not be checked
}

// reasonsMax bounds the reasons in a verdict, since later ones mostly repeat the first.
const reasonsMax = 8

// Check compares the clients' books with the state machines. The clients must have stopped, and the
// nodes must have been closed after every replica had time to apply all committed entries. Messages
// number the replicas from 1. With several groups (see [NewGroupMachine]), replicas is ordered by
// group and then by node, and the verdict combines each node's entry counts and hashes over its
// groups.
//
// unfinished lists the reasons why some replicas may not have caught up. If there are any, a
// lagging replica is not a violation, but the most advanced one must still have all acknowledged
// writes. A replica that could not be read is nil.
func Check(books []*Book, replicas []*Machine, unfinished []string) Verdict {
	v, groups := Verdict{}, 1
	for _, why := range unfinished {
		v.unproven("%s", why)
	}
	for _, m := range replicas {
		if m != nil {
			groups = max(groups, int(m.groups))
		}
	}
	nodes := len(replicas) / groups
	for group := range groups {
		var own []*Book
		for client := group; client < len(books); client += groups {
			own = append(own, books[client])
		}
		one, name := Verdict{}, ""
		if groups > 1 {
			name = fmt.Sprintf("group %d: ", group+1)
		}
		one.check(own, replicas[group*nodes:][:nodes], len(unfinished) == 0)
		v.add(name, &one)
	}
	if v.Acknowledged == 0 {
		v.unproven("no put was acknowledged: nothing is proven")
	}
	v.OK = len(v.Reasons) == 0 && len(v.Unproven) == 0
	return v
}

// add merges one group's verdict into v, prefixing its messages with name.
func (v *Verdict) add(name string, one *Verdict) {
	v.Acknowledged += one.Acknowledged
	v.Unknown += one.Unknown
	for node, applied := range one.Applied {
		if node == len(v.Applied) {
			v.Applied, v.Hashes = append(v.Applied, applied), append(v.Hashes, one.Hashes[node])
			continue
		}
		v.Applied[node] += applied
		v.Hashes[node] = fmt.Sprintf("%016x", xxhash.Sum64String(v.Hashes[node]+one.Hashes[node]))
	}
	for _, reason := range one.Reasons {
		v.fail("%s", name+reason)
	}
	for _, why := range one.Unproven {
		v.unproven("%s", name+why)
	}
}

// check checks one group. finished says that every replica had the time to apply everything.
func (v *Verdict) check(books []*Book, replicas []*Machine, finished bool) {
	sum := uint64(0)
	for _, b := range books {
		v.Acknowledged += b.Acknowledged()
		v.Unknown += b.unknown.Len()
		sum += b.sum
	}
	if len(replicas) == 0 {
		v.fail("no replica to look at")
	}
	furthest := furthest(replicas)
	for i, m := range replicas {
		if m == nil {
			v.Applied, v.Hashes = append(v.Applied, 0), append(v.Hashes, "")
			v.unproven("node %d could not be looked at", i+1)
			continue
		}
		v.Applied = append(v.Applied, m.applied)
		v.Hashes = append(v.Hashes, fmt.Sprintf("%016x", m.hash))
		node := cmp.Or(m.name, fmt.Sprint("node ", i+1))
		before := len(v.Reasons)
		v.checkReplica(node, m, books)
		if !finished && m.last < replicas[furthest].last {
			v.unproven("%s applied up to index %d, node %d up to %d", node, m.last, furthest+1, replicas[furthest].last)
			continue
		}
		v.checkAcknowledged(node, m, books)
		if len(v.Reasons) == before { // otherwise this would report the same problem again
			v.checkPlaces(node, m, sum)
		}
		v.compare(node, m, furthest+1, replicas[furthest])
	}
}

// furthest returns the first replica with the highest applied index.
func furthest(replicas []*Machine) int {
	best := 0
	for i, m := range replicas {
		if m != nil && (replicas[best] == nil || m.last > replicas[best].last) {
			best = i
		}
	}
	return best
}

func (v *Verdict) fail(format string, args ...any) {
	if len(v.Reasons) < reasonsMax {
		v.Reasons = append(v.Reasons, fmt.Sprintf(format, args...))
	}
}

func (v *Verdict) unproven(format string, args ...any) {
	if len(v.Unproven) < reasonsMax {
		v.Unproven = append(v.Unproven, fmt.Sprintf(format, args...))
	}
}

// checkReplica looks for entries that are wrong even on a lagging replica: writes that were
// repeated, reordered, refused or never issued.
func (v *Verdict) checkReplica(node string, m *Machine, books []*Book) {
	if m.violation != "" {
		v.fail("%s: %s", node, m.violation)
	}
	if m.applied > v.Acknowledged+v.Unknown {
		v.fail("%s: %d entries applied, but only %d acknowledged and %d unknown", node, m.applied, v.Acknowledged, v.Unknown)
	}
	for i := range min(len(m.clients), len(books)) {
		b, applied := books[i], &m.clients[i]
		_, beyond := applied.gaps(b.issued)
		for _, s := range beyond {
			v.fail("%s: put %d of client %d is applied and was never issued", node, s.from, b.client)
		}
		for _, s := range b.refused.spans() {
			if serial, ok := first(s, applied.Has); ok {
				v.fail("%s: put %d of client %d was refused and is applied", node, serial, b.client)
			}
		}
	}
}

// checkAcknowledged looks for each acknowledged write on a replica that must have all of them.
func (v *Verdict) checkAcknowledged(node string, m *Machine, books []*Book) {
	if m.applied < v.Acknowledged {
		v.fail("%s: %d entries applied, but %d acknowledged", node, m.applied, v.Acknowledged)
	}
	for i := range min(len(m.clients), len(books)) {
		b := books[i]
		missing, _ := m.clients[i].gaps(b.issued)
		for _, gap := range missing {
			acknowledged := func(serial uint64) bool { return !b.unknown.Has(serial) && !b.refused.Has(serial) }
			if serial, ok := first(gap, acknowledged); ok {
				v.fail("%s: put %d of client %d was acknowledged and is not applied", node, serial, b.client)
			}
		}
	}
}

// checkPlaces compares the log ids of answers with those of applied entries.
func (v *Verdict) checkPlaces(node string, m *Machine, sum uint64) {
	switch {
	case m.sum != sum && (m.applied == v.Acknowledged || m.told != nil):
		v.fail("%s: the log ids of the %d answers are not those of the %d entries applied", node, v.Acknowledged, m.applied)
	case m.applied > v.Acknowledged && m.applied <= v.Acknowledged+v.Unknown && !m.identified:
		v.unproven("%s: %d puts with an unknown outcome were applied and can't be told from acknowledged ones in payloads below %d bytes",
			node, m.applied-v.Acknowledged, IdentityBytes)
	}
}

// first returns the first serial of a span for which fits is true.
func first(s span, fits func(uint64) bool) (uint64, bool) {
	for serial := s.from; serial < s.to; serial++ {
		if fits(serial) {
			return serial, true
		}
	}
	return 0, false
}

// compare checks that a replica has the same last index and hash as the most advanced one.
func (v *Verdict) compare(node string, m *Machine, other int, furthest *Machine) {
	switch {
	case m.last != furthest.last:
		v.fail("%s applied up to index %d, node %d up to %d", node, m.last, other, furthest.last)
	case m.hash != furthest.hash:
		v.fail("%s has hash %016x at index %d, node %d %016x", node, m.hash, m.last, other, furthest.hash)
	}
}
