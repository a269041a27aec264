// Package origin says how a cluster began. No record stores that: it is encoded in log IDs, which
// every version can store and send.
//
//	began by              leader of the entry          its index            predicate
//	Initialize            term 0, node 0               1                    IsFirst
//	Import, up to 0.9     term 0, the fingerprint      1                    IsFirst
//	Import                term 1, node 0               that of the export   IsImport
//	ImportState           term 1, a random node        the caller's         IsImportedState
//	Recover               a term of the next era       after the old log    Recovers
//
// No leader has proposed the first three, so they promise nothing until a leader commits an entry
// after them. Nodes of one cluster may hold different ones until then. To the protocol, the last
// two are entries of an ordinary leader.
//
// Imports are the only exception to the rule that equal log IDs mean equal logs, since different
// exports may have the same index. The log ID of an import's membership has the cluster's
// fingerprint, which tells them apart.
//
// origin.go has the encodings, terms.go the eras, and fingerprint.go the hash. Package peers decides
// which nodes work together if they began differently.
package origin
