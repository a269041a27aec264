package cgroup

import (
	"strings"

	"github.com/moby/sys/mountinfo"
)

// mounts returns the mounts in a mount table, or none if it can't be read.
func mounts(table string) []*mountinfo.Info {
	all, _ := mountinfo.GetMountsFromReader(strings.NewReader(table), nil)
	return all
}
