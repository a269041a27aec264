package peers

import "github.com/millrace/millrace/engine/internal/control"

// sameEpoch reports whether two reports are of one epoch, however far it had got.
func sameEpoch(a, b control.Epoch) bool { return a.Number == b.Number && a.Nonce == b.Nonce }

// markOf returns the byte in [control.Epoch].Previous by which a node recognizes an epoch of its
// own. It is never 0.
func markOf(e control.Epoch) uint64 { return uint64(byte(e.Nonce) | 1) }

// epochAfter returns a node's next epoch.
func epochAfter(e control.Epoch, nonce uint16) control.Epoch {
	next := control.Epoch{Number: e.Number + 1, Nonce: nonce}
	if e.Number > 0 {
		next.Previous = (e.Previous<<8 | markOf(e)) & control.PreviousMax
	}
	return next
}

// succeeds reports whether a peer that remembers the epoch known would accept the epoch now, once
// the node's term and log have caught up.
func succeeds(now, known control.Epoch) bool {
	now.Term, now.Index = known.Term, known.Index
	return !rolledBack(known, now)
}

// removedSince reports whether the group was removed from a node after its known epoch. The node
// has lost its log since, by design, and kept its vote.
func removedSince(known, now control.Epoch) bool { return known.Number < now.Since }

// rolledBack reports whether a node runs on a copy of its disk that is older than the state that a
// peer remembers. now is the node's current epoch, and known the one that the peer remembers.
func rolledBack(known, now control.Epoch) bool {
	if removedSince(known, now) {
		return false
	}
	if now.Number == known.Number {
		// Another nonce means that two boots have counted up from the same state of the disk. A
		// lower index means that the disk has lost committed entries within the epoch.
		return now.Nonce != known.Nonce || now.Index < known.Index
	}
	// A copy that was started often enough has a greater number than the known epoch, so numbers
	// alone would miss it. But it does not have that epoch among its predecessors. If now is older
	// or too far ahead, the shift leaves no mark, and the numbers decide.
	epochsAgo := uint64(now.Number - known.Number)
	mark := now.Previous >> (8 * (epochsAgo - 1)) & 0xff
	if mark != 0 && mark != markOf(known) {
		return true
	}
	return now.Number < known.Number || now.Term < known.Term || now.Index < known.Index
}
