package door

import "github.com/millrace/millrace/wal/vfs"

// Settings are the hidden part of an engine.Config.
type Settings struct {
	// FS replaces the operating system's file system for Dir, so that tests can watch and fail the
	// file operations of a node or a host.
	FS vfs.FS
	// KeepsForMembers keeps entries for members that are away, as if Keep were unset.
	KeepsForMembers bool
	// Program replaces the checksum of the executable, unless it is 0.
	Program uint32
}

// Of returns the settings of an *engine.Config. Package engine sets it when it is initialized.
var Of func(config any) *Settings
