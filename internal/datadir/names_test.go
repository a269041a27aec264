package datadir

import "testing"

func TestIsNodePath(t *testing.T) {
	const snapshot = "00000000000000000009-00000000000000000001-00000000000000000002-0123456789abcdef.snapshot"
	for path, want := range map[string]bool{
		"LOCK": true, "IDENTITY.unfinished": true, "RECLAIMED.TEMP": true, "JOIN-7": true, "GROUP-7.manual": true,
		"wal/00000000000000000001": true, "wal/spare-3.TEMP": true, "wal/00000000000000000001.40-1.broken": true,
		"snapshot/1/" + snapshot: true, "1/" + snapshot + ".2.broken": true, "snapshot/7.past": true, "1/own.TEMP": true,

		"20250131": false, "20250131/report.csv": false, "JOIN-07": false, "JOIN-us": false, "IDENTITY.bak": false,
		"wal": false, "wal/1": false, "wal/notes.TEMP": false, "old/wal/00000000000000000001": false,
		"snapshot/1/" + snapshot + ".gz": false, "snapshot/best/" + snapshot: false, "snapshot/notes.past": false,
	} {
		if got := IsNodePath(path); got != want {
			t.Errorf("%s: %t, want %t", path, got, want)
		}
	}
}
