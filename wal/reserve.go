package wal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/wal/internal/retryfs"
	"github.com/millrace/millrace/wal/vfs"
)

// reserveName is a file that reserves space for a full disk. A log may fill its disk, and then be
// the only thing that could be shortened. The reserve lets the node open again and write the
// low-water mark, without which no segment can be deleted. Taking a snapshot, or freeing some space
// by hand, is then enough to continue.
//
// Open deletes the file like every unfinished one.
const reserveName = "reserve" + tempSuffix

const reserveBytes = 64 << 10

// makeReserve creates the reserve if more than twice its size is free. It need not be durable.
func makeReserve(fsys vfs.FS, folder string) error {
	return takeRoom(fsys, filepath.Join(folder, reserveName), 2*reserveBytes+roomBytes, reserveBytes)
}

// takeRoom creates a file of kept bytes, or none. It first writes more, to ensure that the
// difference stays free. The content is random, so that compression does not shrink it.
func takeRoom(fsys vfs.FS, name string, written, kept int) error {
	f, err := fsys.OpenFile(name, os.O_CREATE|os.O_RDWR|os.O_TRUNC, filePerm)
	if err != nil {
		return err
	}
	b := make([]byte, written)
	rand.NewChaCha8(sha256.Sum256([]byte(name))).Read(b)
	_, err = f.WriteAt(b, 0)
	if err == nil && kept < written {
		err = f.Truncate(int64(kept))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		err = errors.Join(err, fsys.Remove(name))
	}
	return err
}

// openingName is a file that reserves space for the next open record, so that a log can be opened
// on a full disk, no matter what fills it. While the file can't be created, only open records are
// written, and the log stops as on any full disk. The second opening in a row uses what the first
// one left over; the third needs no record (see [catalog]).
const openingName = "opening" + tempSuffix

// openingBytes is the size of that file: some blocks for the record, for a segment that it may
// begin, and for their directory entries.
const openingBytes = 32 << 10

// reserveOpening reserves space for the next open record. It returns an error only if the disk is
// full; after other errors the next write tries again.
func (w *writer) reserveOpening() error {
	if w.openingReserved {
		return nil
	}
	fsys, name := w.log.fsys.FS, filepath.Join(segmentFolderOf(&w.log.cfg), openingName)
	w.log.leftovers.Forget(name)
	err := makeOpening(fsys, name)
	for w.log.makeRoom(err) {
		err = makeOpening(fsys, name)
	}
	w.openingReserved = err == nil
	if retryfs.DiskFull(err) {
		return fmt.Errorf("reserve %d bytes to reopen the log on a full disk: %w", openingBytes, err)
	}
	return nil
}

func makeOpening(fsys vfs.FS, name string) error {
	return takeRoom(fsys, name, openingBytes, openingBytes)
}
