package datadir

import "strings"

// IsDesktopFile reports whether macOS or Windows creates a file of this name unasked: in folders
// that somebody has looked at, or beside each file on a foreign disk. Such a file is never the
// node's, whatever its ending, and a directory that has no others counts as empty.
func IsDesktopFile(name string) bool {
	return strings.HasPrefix(name, "._") || name == ".DS_Store" ||
		strings.EqualFold(name, "desktop.ini") || strings.EqualFold(name, "Thumbs.db")
}
