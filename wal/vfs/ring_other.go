//go:build !linux

package vfs

import "errors"

// ring stands for io_uring, which only Linux has.
type ring struct{}

func openRing() (*ring, error)                                { return nil, errors.ErrUnsupported }
func (*ring) fdatasync(uintptr) error                         { return errRingUnusable }
func (*ring) writeSynced(uintptr, []byte, int64) (int, error) { return 0, errRingUnusable }
func (*ring) close() error                                    { return nil }
