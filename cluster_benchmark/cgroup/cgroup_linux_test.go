package cgroup

import (
	"testing"
	"testing/fstest"
	"time"
)

func TestQuota(t *testing.T) {
	const (
		version2 = "30 25 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n"
		version1 = "37 36 0:33 /docker/1 /cg/cpu rw - cgroup cgroup rw,cpu,cpuacct\n38 36 0:34 / /cg/cpuset rw - cgroup cgroup rw,cpuset\n"
	)
	for name, c := range map[string]struct {
		mounts, groups string
		files          map[string]string
		want           float64
	}{
		"no cgroups":          {"", "", nil, 0},
		"no limit":            {version2, "0::/a\n", map[string]string{"cg/a/cpu.max": "max 100000\n", "cg/b/cpu.max": "1000 100000\n"}, 0},
		"an ancestor's":       {version2, "0::/a/b\n", map[string]string{"cg/a/b/cpu.max": "400000 100000\n", "cg/a/cpu.max": "150000 100000\n"}, 1.5},
		"a container's":       {version2, "0::/\n", map[string]string{"cg/cpu.max": "50000 100000\n"}, 0.5},
		"a namespace's":       {"30 25 0:26 /.. /cg rw - cgroup2 cgroup2 rw\n", "0::/\n", map[string]string{"cg/cpu.max": "50000 100000\n"}, 0.5},
		"a space in the path": {`30 25 0:26 / /c\040g rw - cgroup2 cgroup2 rw`, "0::/\n", map[string]string{"c g/cpu.max": "50000 100000\n"}, 0.5},
		"version 1":           {version1, "3:cpuset:/\n2:cpu,cpuacct:/docker/1/a\n", map[string]string{"cg/cpu/a/cpu.cfs_quota_us": "200000\n", "cg/cpu/a/cpu.cfs_period_us": "100000\n"}, 2},
		"version 1, off":      {version1, "2:cpu,cpuacct:/docker/1\n", map[string]string{"cg/cpu/cpu.cfs_quota_us": "-1\n", "cg/cpu/cpu.cfs_period_us": "100000\n"}, 0},
	} {
		root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte(c.mounts)}, "proc/self/cgroup": {Data: []byte(c.groups)}}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := Cores(root); got != c.want {
			t.Errorf("%s: %v cores, want %v", name, got, c.want)
		}
	}
}

func TestThrottlingOfBothVersions(t *testing.T) {
	for text, known := range map[string]bool{
		"nr_periods 9\nnr_throttled 3\nthrottled_time 7000000\nnr_bursts 0\n": true,
		"usage_usec 5\nnr_periods 9\nnr_throttled 3\nthrottled_usec 7000\n":   true,
		"usage_usec 5\n":                     false,
		"nr_throttled 3\nthrottled_usec x\n": false,
	} {
		stat := []byte(text)
		if got, ok := ParseThrottling(stat); ok != known || (ok && got != Throttling{3, 7 * time.Millisecond}) {
			t.Errorf("%q: %v, %v", text, got, ok)
		}
		if known && testing.AllocsPerRun(100, func() { ParseThrottling(stat) }) > 0 {
			t.Error("parsing allocates, although the meter never collects garbage")
		}
	}
}

func TestPauseIsNotTheSumOverCores(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ quota, throttled, want time.Duration }{{100, 100, 50}, {100, 300, 75}, {50, 50, 50}, {20, 10, 10}} {
		if got := (Limit{Quota: c.quota * ms, Period: 100 * ms}).Pause(c.throttled * ms); got != c.want*ms {
			t.Errorf("%d: %v", c, got)
		}
	}
}

func TestEachLimitIsFoundOnce(t *testing.T) {
	root := fstest.MapFS{"proc/self/cgroup": {Data: []byte("0::/a/bc\n")}, "proc/self/mountinfo": {}}
	for _, mount := range []string{"/a/b /other", "/a/bc /own", "/ /host", "/ /again"} {
		list := root["proc/self/mountinfo"]
		list.Data = append(list.Data, "30 25 0:26 "+mount+" rw - cgroup2 cgroup2 rw\n"...)
	}
	for _, dir := range []string{"other", "own", "host/a", "host/a/bc", "again/a", "again/a/bc"} {
		root[dir+"/cpu.max"] = &fstest.MapFile{Data: []byte("50000 100000\n")}
	}
	if got := Limits(root); len(got) != 2 || got[0].Dir != "own" || got[1].Dir != "host/a" {
		t.Errorf("%v, want the limits in own and host/a", got)
	}
}
