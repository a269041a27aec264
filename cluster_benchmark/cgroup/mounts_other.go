//go:build !linux

package cgroup

import "github.com/moby/sys/mountinfo"

// mounts returns none, since only Linux has cgroups.
func mounts(string) []*mountinfo.Info { return nil }
