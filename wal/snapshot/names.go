package snapshot

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/codec"
)

// File names consist of numbers with leading zeros and a hash, so that listings are sorted, and
// nothing that a peer or a user named can end up in a path. The store itself sorts by the content
// of the headers.
const (
	snapshotSuffix = ".snapshot" // complete and durable
	partSuffix     = ".part"     // interrupted transfer
	tempSuffix     = ".TEMP"     // unfinished or being deleted
	brokenSuffix   = ".broken"   // damaged, kept for inspection

	filePerm   = 0o600
	folderPerm = 0o700
)

// snapshotName returns the name of a complete snapshot. The hash distinguishes snapshots with the
// same log ID.
func snapshotName(id codec.SnapshotID) string {
	return fmt.Sprintf("%020d-%020d-%020d-%x%s", id.Log.Index, id.Log.Leader.Term, id.Log.Leader.Node, id.Hash[:8],
		snapshotSuffix)
}

// partName returns the name of an incomplete transfer. It contains the whole ID, so that data of
// two snapshots is never mixed.
func partName(id codec.SnapshotID) string {
	return fmt.Sprintf("%020d-%020d-%020d-%020d-%v%s", id.Log.Index, id.Log.Leader.Term, id.Log.Leader.Node, id.Size,
		id.Hash, partSuffix)
}

// parsePartName returns the ID from a name made by partName.
func parsePartName(name string) (codec.SnapshotID, bool) {
	fields := strings.Split(strings.TrimSuffix(name, partSuffix), "-")
	if len(fields) != 5 {
		return codec.SnapshotID{}, false
	}
	var numbers [4]uint64
	for i := range numbers {
		n, err := strconv.ParseUint(fields[i], 10, 64)
		if err != nil {
			return codec.SnapshotID{}, false
		}
		numbers[i] = n
	}
	sum, err := hex.DecodeString(fields[4])
	if err != nil || len(sum) != len(codec.SnapshotHash{}) {
		return codec.SnapshotID{}, false
	}
	id := codec.SnapshotID{
		Log: codec.LogID{
			Leader: codec.LeaderID{Term: codec.Term(numbers[1]), Node: codec.NodeID(numbers[2])},
			Index:  codec.Index(numbers[0]),
		},
		Size: int64(numbers[3]),
		Hash: codec.SnapshotHash(sum),
	}
	return id, partName(id) == name
}
