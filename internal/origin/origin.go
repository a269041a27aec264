package origin

import "github.com/millrace/millrace/codec"

// IsFirst reports whether an entry is a cluster's first membership.
func IsFirst(id codec.LogID) bool { return id.Index == 1 && BeforeElections(id) }

// BeforeElections reports whether a log ID is zero, that of a first membership, or one under which
// a state machine has adopted an import.
func BeforeElections(id codec.LogID) bool { return id.Leader.Term == 0 }

// importTerm is the term of the made-up leaders of imports.
const importTerm codec.Term = 1

// Import returns the entry that stands for an export with this last index. Its leader is below
// every real one, so it never wins an election against an entry that may be committed.
func Import(exported codec.Index) codec.LogID {
	return codec.LogID{Leader: codec.LeaderID{Term: importTerm}, Index: max(exported, ImportIndexMin)}
}

// ImportIndexMin is the lowest index of an import, which follows its membership.
const ImportIndexMin codec.Index = 2

// IsImport reports whether an entry is a result of [Import].
func IsImport(id codec.LogID) bool { return id.Leader == codec.LeaderID{Term: importTerm} }

// IsLeaderless reports whether no leader has proposed an entry, or any before it.
func IsLeaderless(id codec.LogID) bool { return BeforeElections(id) || IsImport(id) }

// Same reports whether two bases stand for the same entries, even if they are imports.
func Same(a, b *codec.LogBase) bool {
	return a.ID == b.ID && (!IsImport(a.ID) || a.Membership.ID == b.Membership.ID)
}

// Adopted returns the log ID under which a state machine holds an import. It has the fingerprint,
// so a state on disk can't be mistaken for another import with the same index.
func Adopted(imported *codec.LogBase) codec.LogID {
	return codec.LogID{Leader: imported.Membership.ID.Leader, Index: imported.ID.Index}
}

// importerMin is the least ID of a made-up node, far above the IDs that nodes draw.
const importerMin codec.NodeID = 1 << 62

// ImportVote returns the only record that an import writes to the log. With this vote, the first
// leader's term is above that of the export's last entry.
func ImportVote(exported codec.LogID) codec.Vote {
	term := max(exported.Leader.Term, importTerm)
	return codec.Vote{Leader: codec.LeaderID{Term: term, Node: importerMin}}
}

// IsImportVote reports whether a vote is a result of [ImportVote].
func IsImportVote(v codec.Vote) bool { return v.Leader.Node == importerMin }

// StateImporter returns the made-up leader of a state from a reader.
func StateImporter(random uint64) codec.LeaderID {
	return codec.LeaderID{Term: importTerm, Node: importerMin + codec.NodeID(random)%importerMin}
}

// IsImportedState reports whether an entry's leader is a result of [StateImporter].
func IsImportedState(id codec.LogID) bool {
	return id.Leader.Term == importTerm && id.Leader.Node >= importerMin
}

// RecoveryTerms is the least distance between a recovered cluster's first term and earlier terms.
const RecoveryTerms codec.Term = 1 << 20

// Recovers reports whether leader, which follows before in a log, can be that of a recovery.
func Recovers(before, leader codec.LeaderID) bool { return leader.Term >= before.Term+RecoveryTerms }
