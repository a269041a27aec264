package vfs

import (
	"errors"
	"unsafe"
)

// Direct is a flag for [FS].OpenFile. Reads and writes of the file then bypass the page cache, and
// their offset, length and buffer must be aligned to [PageBytes]. Writes still need a sync to be
// durable. A file system may ignore the flag.
const Direct = 1 << 30

// PageBytes is the alignment for files that are opened with [Direct]. It is a multiple of the
// sector size wherever [CheckDirect] succeeds.
const PageBytes = 4 << 10

// CheckDirect returns nil if [Direct] is known to bypass the page cache for an existing file, and
// otherwise the reason why not. The file system must have a method CheckDirect(name string) error.
func CheckDirect(fsys FS, name string) error {
	f, ok := fsys.(interface{ CheckDirect(name string) error })
	if !ok {
		return errors.ErrUnsupported
	}
	return f.CheckDirect(name)
}

// Aligned returns size zeros that begin at a multiple of [PageBytes].
func Aligned(size int) []byte {
	b := make([]byte, size+PageBytes)
	skip := int(-address(b) % PageBytes)
	return b[skip : skip+size : skip+size]
}

func address(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }

// aligned reports whether a file that was opened with [Direct] accepts a read or write.
func aligned(b []byte, offset int64) bool {
	return address(b)%PageBytes == 0 && len(b)%PageBytes == 0 && offset%PageBytes == 0
}
