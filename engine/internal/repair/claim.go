package repair

import (
	"encoding/hex"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
)

// A separate directory for snapshots can outlive its log, or be used with another one. So it has a
// claim: an empty file that is named after the incarnation of the log. Versions before 0.5 neither
// write nor read claims, so a missing claim proves nothing, and another log's claim may be out of
// date.

func claimName(log codec.Incarnation) string { return datadir.ClaimPrefix + hex.EncodeToString(log[:]) }

// OtherClaim returns the path of another log's claim to the snapshots, or "" if there is none.
func (n Node) OtherClaim(log codec.Incarnation) string {
	fsys, dir := n.snapshots()
	// If the directory can't be read, opening the node reports that.
	claims, _ := filesIn(fsys, dir, datadir.IsClaim)
	for _, name := range claims {
		if name != claimName(log) {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

// Claim durably records that the snapshots in [Node].SnapshotDir belong to a log. The caller holds
// the lock of that directory.
func (n Node) Claim(log codec.Incarnation) error {
	fsys, dir := n.snapshots()
	claims, err := filesIn(fsys, dir, datadir.IsClaim)
	if err != nil || slices.Equal(claims, []string{claimName(log)}) {
		return err
	}
	// Delete the old claims first, since a full disk may refuse the new one. A failure or a crash
	// in between may leave no claim, which is better than one that names the wrong log.
	for _, name := range below(dir, claims) {
		err = remove(fsys, name)
		if err != nil {
			return err
		}
	}
	err = touch(fsys, filepath.Join(dir, claimName(log)))
	if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}
