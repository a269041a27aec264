package identity

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/millrace/millrace/codec"
)

// Members move: a restarted container has another IP address. Each node saves where it reached its
// peers, since it may be the next to move, and would then look for them at outdated addresses. The
// transport tries such an address after those that it knows itself.
//
// A member has left its address in the membership if it once named that address as its own, now
// names another one, and is reached there. An address that it never named was chosen by an
// operator: a proxy, a DNS name, or the place that the member will move to. Such an address stays.

type location struct {
	address string // "" for the one in the membership
	// homes are checksums of the newest addresses in a membership that the member named as its own,
	// the newest first, which is saved. The memberships of other groups may still have an earlier
	// one.
	homes [4]uint32
}

// place is all that is known about where a member is while this node has no connection to it.
type place struct {
	location        // as it is saved
	hint     string // where another member reaches it; "" once this node has reached it anywhere
}

// left reports whether the member has left its address in the membership, given that it is reached
// at another one that it names. An unspecified address such as 0.0.0.0 leads every machine to
// itself, so it always counts as left.
func (l *location) left(address string) bool {
	sum := codec.Checksum([]byte(address))
	return (address != "" && slices.Contains(l.homes[:], sum)) || hostIP(address).IsUnspecified()
}

// hostIP returns the IP address in host:port, the zero Addr for a name.
func hostIP(address string) netip.Addr {
	host, _, _ := net.SplitHostPort(address) // an address that can't be split counts as a name
	ip, _ := netip.ParseAddr(host)
	return ip
}

// Locator returns the address at which this node is connected to a member, and the address that the
// member names as its own, "" if unknown. For this node, both are the address at which others can
// reach it. last is where the member was last reached, "" for its address in the membership.
type Locator func(n codec.Node, last string) (reached, named string)

// SetLocator must be called before the registry is used.
func (r *Registry) SetLocator(where Locator) { r.locate = where }

// Locate updates where a member is. It returns the address at which this node reaches it if that
// differs from the membership, else "", and whether a leader should correct the membership.
func (r *Registry) Locate(n codec.Node) (elsewhere string, moved bool) {
	if r.locate == nil {
		return "", false
	}
	r.mu.Lock()
	last := r.locations[n.ID]
	r.mu.Unlock()
	reached, named := r.locate(n, cmp.Or(last.hint, last.address))
	if reached == "" || named == "" {
		return "", false
	}
	r.mu.Lock()
	old, disk, shared := r.locations[n.ID].location, r.disk(n.ID), len(r.groupMetadata) > 1
	now := old
	switch {
	case reached == n.Address:
		now.address = ""
		if shared { // the memberships of other groups may have another one
			now.address = reached
		}
		if home := codec.Checksum([]byte(named)); named == reached && home != old.homes[0] {
			now.homes = [4]uint32{home}
			if shared {
				copy(now.homes[1:], old.homes[:])
			}
		}
	case reached == named:
		now.address, elsewhere = named, named
		moved = old.left(n.Address) && (hostIP(n.Address).IsValid() || !hostIP(named).IsValid()) // a DNS name will follow the member
	}
	changed := now != old && !disk.IsZero()
	if !changed {
		now = old
	}
	r.locations[n.ID] = place{location: now}
	r.mu.Unlock()
	if changed {
		r.saveLocation(n.ID, now, disk)
	}
	return elsewhere, moved
}

// Hint records where another member reaches a member of any group. This node tries that address
// too, but trusts only what it finds there.
func (r *Registry) Hint(id codec.NodeID, address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	member := slices.ContainsFunc(r.groupMetadata, func(m *Metadata) bool { _, is := m.members[id]; return is })
	if member && address != "" && len(address) <= codec.AddressBytesMax {
		r.locations[id] = place{r.locations[id].location, address}
	}
}
