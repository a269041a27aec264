//go:build !(darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd)

package vfs

import "io/fs"

const noFollow = 0

func ownerOf(fs.FileInfo) (int, bool) { return 0, false }

func outsideContainer(int) bool { return false }

func sameGroup(_, _ fs.FileInfo) bool { return false }

func giveTo(func(string, int, int) error, string, fs.FileInfo) error { return nil }
