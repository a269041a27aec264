package cgroup

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Limit allows a cgroup a Quota of processor time in each Period.
type Limit struct {
	// Dir is the cgroup's directory, relative to the root of the filesystem.
	Dir           string
	Quota, Period time.Duration
}

// Cores returns the lowest of the [Limits] in cores, or 0 if there is none.
func Cores(root fs.FS) (least float64) {
	for _, l := range Limits(root) {
		if cores := float64(l.Quota) / float64(l.Period); least == 0 || cores < least {
			least = cores
		}
	}
	return least
}

// Limits returns those of this process's cgroup and of its ancestors, each once.
func Limits(root fs.FS) (all []Limit) {
	for membership := range strings.Lines(text(root, "proc/self/cgroup")) {
		parts := strings.SplitN(strings.TrimSpace(membership), ":", 3) // hierarchy, controllers, path
		if len(parts) < 3 {
			continue
		}
		seen := map[string]bool{}
		for _, d := range directories(root, parts[1], parts[2]) {
			if l, ok := limitOf(root, d.path); ok && !seen[d.group] {
				seen[d.group] = true
				all = append(all, l)
			}
		}
		if len(all) > 0 {
			break // only one hierarchy has the controller
		}
	}
	return all
}

// directory is where a cgroup appears. It has one in each mount that contains it.
type directory struct{ group, path string }

// directories returns those of a cgroup and of its visible ancestors, if it may have a CPU quota.
// controllers is "" in version 2.
func directories(root fs.FS, controllers, group string) (all []directory) {
	hasCPU := func(list string) bool { return slices.Contains(strings.Split(list, ","), "cpu") }
	for _, mount := range mounts(text(root, "proc/self/mountinfo")) {
		version2 := mount.FSType == "cgroup2" && controllers == ""
		version1 := mount.FSType == "cgroup" && hasCPU(mount.VFSOptions) && hasCPU(controllers)
		if !version1 && !version2 {
			continue
		}
		// In a container, the mount may begin at the container's own cgroup.
		top, point := mount.Root, strings.TrimPrefix(mount.Mountpoint, "/")
		if path.Base(top) == ".." {
			// The mount begins at an ancestor outside this cgroup namespace, and the way down is
			// hidden.
			all = append(all, directory{top, point})
		}
		if top != "/" && !strings.HasPrefix(group+"/", top+"/") {
			continue // the mount shows other cgroups
		}
		for below := path.Join("/", strings.TrimPrefix(group, top)); ; below = path.Dir(below) {
			all = append(all, directory{path.Join(top, below), path.Join(point, below)})
			if below == "/" {
				break
			}
		}
	}
	return all
}

// limitOf returns the limit of one cgroup, if it has one.
func limitOf(root fs.FS, dir string) (Limit, bool) {
	both := strings.Fields(text(root, dir+"/cpu.max"))
	if len(both) == 0 {
		both = strings.Fields(text(root, dir+"/cpu.cfs_quota_us") + " " + text(root, dir+"/cpu.cfs_period_us"))
	}
	if len(both) == 2 {
		// No limit is "max" or -1.
		allowed, _ := strconv.ParseFloat(both[0], 64)
		period, _ := strconv.ParseFloat(both[1], 64)
		if allowed > 0 && period > 0 {
			return Limit{dir, time.Duration(allowed) * time.Microsecond, time.Duration(period) * time.Microsecond}, true
		}
	}
	return Limit{}, false
}

// text returns a file, or "" if it can't be read, as for a controller that is not enabled.
func text(root fs.FS, name string) string {
	data, _ := fs.ReadFile(root, name)
	return string(data)
}
