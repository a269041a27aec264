package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// bringBack names the procedure for a group that was deleted by mistake.
const bringBack = `see "Bring back a deleted group" in docs/groups.md`

// inventory says which groups the hosts have, or have had.
type inventory struct {
	groups map[engine.GroupID]groupPresence
	// unlisted has the reason for each address that did not list its groups.
	unlisted map[string]error
	// silent has the members that did not list their groups, in ascending order.
	silent []engine.NodeID
	// smallest is the lowest number of members that a group has; 0 if no group has any.
	smallest int
}

// groupPresence summarizes the state of one group on all hosts.
type groupPresence struct {
	open, closed, removed bool // each on at least one host
	// empty means that all hosts have answered, and none that has it open knows a member.
	empty bool
}

// deleted reports whether only the ID is left. A removal alone proves nothing, since a host records
// the same when the group moves to another.
func (h groupPresence) deleted() bool { return h.removed && !h.closed && (!h.open || h.empty) }

func (h groupPresence) running() bool { return h.open && !h.deleted() }

func (h groupPresence) stopped() bool { return h.closed && !h.open }

// advice returns a line to append to the error of a group that can't be saved, or "".
func (h groupPresence) advice() string {
	if !h.removed && !h.empty {
		return ""
	}
	return "\nif the group was deleted, stop opening it and repeat \"millrace delete-group\"; " + bringBack
}

// all returns every ID that a host knows, in ascending order.
func (in *inventory) all() []engine.GroupID { return slices.Sorted(maps.Keys(in.groups)) }

// where returns the groups that meet a condition, in ascending order.
func (in *inventory) where(is func(groupPresence) bool) []engine.GroupID {
	return slices.DeleteFunc(in.all(), func(group engine.GroupID) bool { return !is(in.groups[group]) })
}

// takeInventory asks all hosts that any group names.
func (c *cluster) takeInventory(ctx context.Context) (*inventory, error) {
	defer func(named engine.GroupID) { c.group = named }(c.group)
	c.group = 0
	surveyed, err := c.surveyAll(ctx)
	if err != nil {
		return nil, err
	}
	in := &inventory{groups: map[engine.GroupID]groupPresence{}, unlisted: map[string]error{}}
	openAt := map[string][]engine.GroupID{} // by address
	// Each survey has a view of every address that was asked.
	for _, v := range surveyed[0].views {
		held, err := c.groupsHeld(ctx, &v)
		if f, ok := errors.AsType[*admin.Failure](err); ok && !isTemporary(f) { // such as of the token
			return nil, fmt.Errorf("%s: %w", v.address, err)
		}
		if err != nil {
			in.unlisted[v.address] = err
		}
		openAt[v.address] = held.Open
		in.note(held.Open, func(h *groupPresence) { h.open = true })
		in.note(held.Closed, func(h *groupPresence) { h.closed = true })
		in.note(slices.Concat(held.Removed, held.Reopened), func(h *groupPresence) { h.removed = true })
	}
	if ctx.Err() != nil {
		return nil, errors.New("interrupted")
	}
	in.noteMembers(surveyed)
	for _, s := range surveyed {
		h := in.groups[s.best.Group]
		h.open = true
		h.empty = len(in.silent) == 0 && !slices.ContainsFunc(s.views, func(v view) bool {
			// A host that was too busy to describe its member may have the data.
			if v.err != nil {
				return slices.Contains(openAt[v.address], s.best.Group)
			}
			return len(v.status.Members) > 0 || v.status.Role == ""
		})
		in.groups[s.best.Group] = h
	}
	return in, nil
}

// noteMembers sets silent and smallest.
func (in *inventory) noteMembers(surveyed []*survey) {
	silent := map[engine.NodeID]bool{}
	for _, s := range surveyed {
		if n := len(s.best.Members); n > 0 {
			in.smallest = min(n, cmp.Or(in.smallest, n))
		}
		for _, m := range s.best.Members {
			// It may answer at an address in --at instead of its own.
			if at := s.of(&m).address; at == "" || in.unlisted[at] != nil {
				silent[m.ID] = true
			}
		}
	}
	in.silent = slices.Sorted(maps.Keys(silent))
}

func (c *cluster) groupsHeld(ctx context.Context, at *view) (held admin.GroupsHeld, err error) {
	if errors.As(at.err, new(*foreignError)) {
		return held, at.err
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	err = c.ask(ctx, http.MethodGet, at.target(), "groups", nil, &held)
	return held, err
}

func (in *inventory) note(groups []engine.GroupID, set func(*groupPresence)) {
	for _, group := range groups {
		h := in.groups[group]
		set(&h)
		in.groups[group] = h
	}
}

// changes is how the groups differ from those of a backup.
type changes struct {
	gone  []engine.GroupID // are in the backup, but on no host
	extra []engine.GroupID // are on a host, but not in the backup
	// later has the used IDs that a counter in a restored catalog may repeat.
	later []engine.GroupID
	late  []engine.GroupID // were created during the backup, and still exist
}

// countedMax is above every group ID from a counter, and below every one from a clock.
const countedMax = 1 << 30

// since compares the groups with those of the backup in dir, which are in ascending order.
func (in *inventory) since(dir string, backup []engine.GroupID) (ch changes, err error) {
	older, err := readOlder(dir)
	if err != nil {
		return ch, err
	}
	var highest engine.GroupID // of the groups that are older than the backup
	for _, group := range backup {
		isLate := exists(lateFile(dir, group))
		if !isLate {
			highest = group
		}
		if h, known := in.groups[group]; !known || h.deleted() {
			ch.gone = append(ch.gone, group)
		} else if isLate {
			ch.late = append(ch.late, group)
		}
	}
	for _, group := range in.all() {
		_, saved := slices.BinarySearch(backup, group)
		isExtra := !saved && !in.groups[group].deleted()
		if isExtra {
			ch.extra = append(ch.extra, group)
		}
		_, isOlder := slices.BinarySearch(older, group)
		if older == nil {
			// A new group need not have the highest ID: the catalog itself may have a higher one.
			isOlder = group <= highest && !isExtra && !slices.Contains(ch.late, group)
		}
		if !isOlder && group < countedMax {
			ch.later = append(ch.later, group)
		}
	}
	return ch, nil
}

// reuse explains the risk of the later IDs, of which there must be one.
func (ch *changes) reuse() string {
	return fmt.Sprintf("a restored catalog that counts group IDs may hand out %d again, and a new group would then get old data, "+
		"or no leader; make sure that it continues above %d", ch.later, slices.Max(ch.later))
}
