// Package cgroup is a part of the benchmark suite and not for programs: it reads the CPU limits of
// this process, and how much they have throttled it, from cgroups of version 1 and 2.
//
// cgroups(7) and proc(5) describe the files. A system without them has no limits. A cgroup
// namespace, as in a container, hides the limits of the cgroups above it, and their throttling.
//
// limit.go finds the limits, and throttling.go reads their counters.
package cgroup
