package space

import (
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

// TestVolumeWithoutASize uses /proc, which reports no blocks and is mounted on a volume that does.
func TestVolumeWithoutASize(t *testing.T) {
	p := Place{FS: vfs.OS{}, Dir: "/proc"}
	if free, known := p.FreeBytes(); known || p.lacks(1) {
		t.Errorf("it has %d free bytes, want that they are unknown", free)
	}
}
