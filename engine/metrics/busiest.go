package metrics

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine"
)

// Limits for the choice of groups that get series of their own. A group that is chosen only now and
// then would leave many series that Prometheus stores for hours.
const (
	chooseInterval = 10 * time.Second // however often several servers collect
	busyLoad       = 0.001            // load from which a group is chosen; an idle one has a tenth of it
	betterFactor   = 2                // times the load of the group that it replaces
)

// busiest chooses the groups that get series of their own. On a host with few groups these are all.
// On others a group needs some load, and a full choice changes by one group at a time.
//
// Owner: the collector, which guards it.
type busiest struct {
	max    int // 0 for none
	at     time.Time
	from   engine.HostMetrics         // at that time
	chosen map[engine.GroupID]float64 // loads before that time
}

// begin starts to measure.
func (b *busiest) begin(now time.Time, m engine.HostMetrics) {
	b.at, b.from, b.chosen = now, m, map[engine.GroupID]float64{}
}

// update measures the load of each group, and chooses again if the last choice is old enough.
func (b *busiest) update(now time.Time, m engine.HostMetrics) {
	maps.DeleteFunc(b.chosen, func(id engine.GroupID, _ float64) bool {
		_, open := slices.BinarySearchFunc(m.Groups, id, func(g engine.GroupMetrics, id engine.GroupID) int { return cmp.Compare(g.Group, id) })
		return !open
	})
	if m.Open <= b.max {
		for _, g := range m.Groups {
			b.chosen[g.Group] += 0 // adds it
		}
	}
	passed := now.Sub(b.at)
	if passed < chooseInterval {
		return
	}
	groups := m.Busiest(m.Open, b.from)
	load := func(g *engine.GroupMetrics) float64 { return g.Cost().Seconds() / passed.Seconds() }
	for i := range groups {
		if id := groups[i].Group; b.has(id) {
			b.chosen[id] = load(&groups[i])
		}
	}
	b.choose(groups, load)
	b.at, b.from = now, m
}

// choose adds groups, which are sorted by load, while there is room, and then replaces at most one.
func (b *busiest) choose(groups []engine.GroupMetrics, load func(*engine.GroupMetrics) float64) {
	for i := range groups {
		id, busy := groups[i].Group, load(&groups[i])
		switch {
		case b.has(id):
			continue
		case busy < busyLoad:
			return
		case len(b.chosen) < b.max:
			b.chosen[id] = busy
			continue
		}
		if least, ok := b.least(); ok && busy >= betterFactor*b.chosen[least] {
			delete(b.chosen, least)
			b.chosen[id] = busy
		}
		return
	}
}

func (b *busiest) has(id engine.GroupID) bool {
	_, chosen := b.chosen[id]
	return chosen
}

// least returns the chosen group with the least load.
func (b *busiest) least() (least engine.GroupID, ok bool) {
	for id, load := range b.chosen {
		if !ok || load < b.chosen[least] || load == b.chosen[least] && id < least {
			least, ok = id, true
		}
	}
	return least, ok
}
