//go:build !linux

package simdisk

import "errors"

var errLinuxOnly = errors.New("only Linux can simulate disks")

type correction struct{}

// Check says why this system can't simulate disks.
func Check() error { return errLinuxOnly }

// Folder fails as [Check] does.
func Folder(string, int) (string, error) { return "", errLinuxOnly }

// Run fails as [Check] does.
func (*Disks) Run(string, func()) (Usage, error) { return Usage{}, errLinuxOnly }
