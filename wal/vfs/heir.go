package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/internal/datadir"
)

// tempSuffix follows the name of a file in the name of its replacement, until that is complete.
const tempSuffix = ".TEMP"

var errFiltered = errors.New("the process may have a seccomp filter, which could end it for calling chown")

// OwnedByRoot reports whether an open file of the real file system is known to belong to root.
func OwnedByRoot(f File) bool {
	file, ok := f.(osFile)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && ownedByRoot(info)
}

func ownedByRoot(info fs.FileInfo) bool {
	owner, known := ownerOf(info)
	return known && owner == 0
}

// create opens a file with O_CREATE, and sets its owner and mode before anything is written to it.
func (o *Owned) create(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := o.OS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	o.give(name)
	old := replacedBy(name)
	if old == nil || flag&os.O_TRUNC == 0 {
		return f, nil
	}

	// The old permissions were not meant for another group.
	mode := perm | old.Mode().Perm()
	made, err := f.(osFile).Stat()
	if err != nil || made.Mode().Perm() == mode || !sameGroup(made, old) {
		return f, nil
	}
	if !filtered() {
		_ = f.(osFile).Chmod(mode) // some file systems have fixed modes
		return f, nil
	}

	// A filter may end the process for chmod. Creating the file again sets all that the umask
	// allows.
	if err := errors.Join(f.Close(), o.OS.Remove(name)); err != nil {
		return nil, err
	}
	if f, err = o.OS.OpenFile(name, flag, mode); err == nil {
		o.give(name)
	}
	return f, err
}

// replacedBy returns the file that a temporary one will replace, or nil.
func replacedBy(temp string) fs.FileInfo {
	if name, ok := strings.CutSuffix(temp, tempSuffix); ok {
		return regularFile(name)
	}
	return nil
}

func regularFile(name string) fs.FileInfo {
	if info, err := os.Lstat(name); err == nil && info.Mode().IsRegular() {
		return info
	}
	return nil
}

// give sets the owner and group of a new file or directory. A failure is no error, since some
// network file systems have fixed owners.
func (o *Owned) give(name string) {
	if o.heir != nil {
		_ = giveTo(os.Lchown, name, o.heir)
		return
	}
	made, err := os.Lstat(name)
	if err != nil {
		return
	}
	model := o.modelFor(name, made)
	if model == nil || Linked(o.OS, name) { // a file with another name is not new
		return
	}
	has, known := ownerOf(made)
	want, _ := ownerOf(model)
	if !known || (has == want && sameGroup(made, model)) {
		return
	}
	if err := o.chown(name, model); err != nil && has == 0 && want != 0 {
		o.warnedOfRoot.Do(func() {
			o.logger.Warn("new files belong to root, unlike the node's other files; run chown -R before their owner starts the node",
				"dir", o.dir, "file", name, "error", err)
		})
	}
}

// modelFor returns a file with the owner and group that a new one should have, or nil.
func (o *Owned) modelFor(name string, made fs.FileInfo) fs.FileInfo {
	old := replacedBy(name)
	if !ownedByRoot(made) || (old != nil && !ownedByRoot(old)) {
		return old
	}
	if model := fileOfUser(o.dir); model != nil && o.below(name) != nil {
		return model
	}
	if o.like != nil {
		return o.like
	}
	return old
}

// fileOfUser returns a file of the user who runs the node in dir, or nil if that is root or
// unknown. The directory itself does not tell, since a volume often belongs to root and a group.
func fileOfUser(dir string) fs.FileInfo {
	info := regularFile(filepath.Join(dir, datadir.Identity))
	if info == nil { // as in a directory for snapshots
		info = regularFile(filepath.Join(dir, datadir.Lock))
	}
	if info == nil || ownedByRoot(info) {
		return nil
	}
	return info
}

func (o *Owned) chown(name string, model fs.FileInfo) error {
	if filtered() {
		return errFiltered
	}
	below := o.below(name)
	if below == nil {
		return giveTo(os.Lchown, name, model)
	}

	// The user may have replaced a folder by a link since the path was checked.
	root, err := os.OpenRoot(o.dir)
	if err != nil {
		return err
	}
	return errors.Join(giveTo(root.Lchown, filepath.Join(below...), model), root.Close())
}
