package repair

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

// marker is the content of IDENTITY during a repair. Layout: [datadir.RepairHeader], the fields as
// JSON, and the CRC32C of all preceding bytes, little endian.
type marker struct {
	Time     time.Time // names the folders
	Cause    string
	LogLost  bool // the log is gone, rather than damaged
	Groups   []codec.GroupID
	Identity []byte // the file that the marker replaced; nil if there was none

	Log, Snapshots destination
	SnapshotDir    string // as it was configured
}

// destination says where the files of the log, or the snapshots, go.
type destination string

const (
	nowhere   destination = ""          // there are none
	toDataDir destination = "data"      // to the folder in the data directory
	onVolume  destination = "ownVolume" // to a folder beside the files
)

func (m *marker) folder() string { return folderPrefix + m.Time.UTC().Format(timeLayout) }

func (n Node) markerName() string { return filepath.Join(n.Dir, datadir.Identity) }

// writeMarker decides the repair. [Node.Finish] makes the name durable.
func (n Node) writeMarker(m *marker) error {
	fields, err := json.Marshal(m)
	if err != nil {
		return err
	}
	b := append([]byte(datadir.RepairHeader), fields...)
	b = binary.LittleEndian.AppendUint32(b, codec.Checksum(b))
	// A torn marker would lose the old identity, and could not be carried out.
	return vfs.ReplaceFile(n.FS, n.markerName(), b)
}

// Begun reports whether a repair was decided and is not finished.
func (n Node) Begun() bool { return beginsWith(n.FS, n.markerName(), datadir.RepairHeader) }

func (n Node) readMarker() (*marker, error) {
	b, err := vfs.ReadFile(n.FS, n.markerName(), nil)
	if err != nil {
		return nil, err
	}
	m, end := new(marker), len(b)-4
	intact := end >= len(datadir.RepairHeader) && bytes.HasPrefix(b, []byte(datadir.RepairHeader)) &&
		codec.Checksum(b[:end]) == binary.LittleEndian.Uint32(b[end:])
	if intact {
		err = json.Unmarshal(b[len(datadir.RepairHeader):end], m)
	}
	if !intact || err != nil {
		return nil, fmt.Errorf("%s, which marks the repair, is damaged; delete the node's data and snapshots, "+
			"and it joins as a new node: %w", n.markerName(), codec.ErrCorrupt)
	}
	return m, nil
}
