package datadir

import "testing"

func TestNames(t *testing.T) {
	const (
		segment  = "00000000000000000001"
		snapshot = segment + "-" + segment + "-" + segment + "-0123456789abcdef.snapshot"
	)
	for kind, c := range map[string]struct {
		is           func(string) bool
		ours, others []string
	}{
		"node": {
			IsNodeFile,
			[]string{"IDENTITY", "RECLAIMED.TEMP", "DURABLE", "JOIN", "JOIN-7.TEMP", "GROUP-7", "GROUP-7.manual"},
			[]string{"20250131", "JOIN-07", "JOIN-us", "IDENTITY.bak", "MY-IDENTITY", "IDENTITY\n", "GROUP-"},
		},
		"log": {
			IsLogFile,
			[]string{segment, "spare-3.TEMP", "reserve.TEMP", segment + ".40-1.broken", segment + ".40-1.broken.TEMP"},
			[]string{"1", "notes.TEMP", "disk.broken", segment + ".copy", segment + "1"},
		},
		"snapshot": {
			IsSnapshotFile,
			[]string{snapshot, snapshot + ".2.broken", segment + ".TEMP", "own.TEMP"},
			[]string{snapshot + ".gz", "state.snapshot", "video.part", "notes.TEMP"},
		},
	} {
		for _, name := range c.ours {
			if !c.is(name) {
				t.Errorf("%q is not recognized as a %s file", name, kind)
			}
		}
		for _, name := range c.others {
			if c.is(name) {
				t.Errorf("%q is taken for a %s file", name, kind)
			}
		}
	}
}
