package cleanup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// NewDirectories lists the directories that a run has created, parents first.
type NewDirectories []string

// Create creates a directory and its parents if they are missing, and checks that it can take
// files.
func (n *NewDirectories) Create(dir string) error {
	var missing []string
	for at := filepath.Clean(dir); at != filepath.Dir(at); at = filepath.Dir(at) {
		_, err := os.Lstat(at)
		if err == nil {
			break
		}
		if errors.Is(err, fs.ErrNotExist) {
			missing = slices.Insert(missing, 0, at)
		}
	}
	*n = append(*n, missing...)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	probe, err := os.CreateTemp(dir, ".probe-")
	if err != nil {
		return err
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// RemoveEmpty removes the directories that are still empty.
func (n NewDirectories) RemoveEmpty() {
	for _, dir := range slices.Backward(n) {
		_ = os.Remove(dir) // fails if it has files
	}
}
