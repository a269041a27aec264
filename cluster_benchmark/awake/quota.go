//go:build linux

package awake

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// quota returns the number of cores to which the cgroups of this process and their ancestors limit it, +Inf without a limit.
// See cgroups(7), and proc(5) for the formats.
func quota(root fs.FS) float64 {
	least := math.Inf(1)
	for membership := range strings.Lines(text(root, "proc/self/cgroup")) {
		parts := strings.SplitN(strings.TrimSpace(membership), ":", 3) // hierarchy, controllers, path
		if len(parts) < 3 {
			continue
		}
		for _, dir := range directories(root, parts[1], parts[2]) {
			least = min(least, quotaOf(root, dir))
		}
	}
	return least
}

// directories returns those of a cgroup and of its visible ancestors, if it may have a CPU quota. controllers is "" in version 2.
func directories(root fs.FS, controllers, group string) (all []string) {
	hasCPU := func(list string) bool { return slices.Contains(strings.Split(list, ","), "cpu") }
	for mount := range strings.Lines(text(root, "proc/self/mountinfo")) {
		before, after, _ := strings.Cut(mount, " - ")
		place, system := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(system) < 3 {
			continue
		}
		version2 := system[0] == "cgroup2" && controllers == ""
		version1 := system[0] == "cgroup" && hasCPU(system[2]) && hasCPU(controllers)
		if !version1 && !version2 {
			continue
		}
		// In a container, the mount may begin at the container's own cgroup.
		top, point := place[3], strings.TrimPrefix(place[4], "/")
		for below := path.Join("/", strings.TrimPrefix(group, top)); ; below = path.Dir(below) {
			all = append(all, path.Join(point, below))
			if below == "/" {
				break
			}
		}
	}
	return all
}

// quotaOf returns the limit of one cgroup in cores.
func quotaOf(root fs.FS, dir string) float64 {
	both := strings.Fields(text(root, dir+"/cpu.max"))
	if len(both) == 0 {
		both = strings.Fields(text(root, dir+"/cpu.cfs_quota_us") + " " + text(root, dir+"/cpu.cfs_period_us"))
	}
	if len(both) == 2 {
		// No limit is "max" or -1.
		allowed, _ := strconv.ParseFloat(both[0], 64)
		period, _ := strconv.ParseFloat(both[1], 64)
		if allowed > 0 && period > 0 {
			return allowed / period
		}
	}
	return math.Inf(1)
}

// text returns a file, or "" if it can't be read, as for a controller that is not enabled.
func text(root fs.FS, name string) string {
	data, _ := fs.ReadFile(root, name)
	return string(data)
}
