package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// tables has the function that makes each block of the pages.
var tables = map[string]func(*data) string{
	"headline": headline, "libraries": librariesTable, "raft-rs": raftRS, "memory": memory, "in-flight": inFlight, "processes": processes,
	"on-disk": onDisk, "connections": connections, "zones": zones, "overload": overload, "groups": groups, "idle-groups": idle, "settings": settings, "method": method,
	"deployed": deployed, "fast-overload": fastOverload,
}

const (
	millrace = setting.Millrace
	rust     = "raft-rs"
	pebble   = "millrace-pebble"
	disk     = setting.CeilingDisk
)

var (
	clients = []int{1, 64, 256}
	targets = []string{millrace, "etcd", "hashicorp", "dragonboat-tan", rust}
	titles  = map[string]string{
		millrace: "**Millrace**", "etcd": "etcd/raft 3.6", "hashicorp": "hashicorp/raft 1.7", "dragonboat-tan": "dragonboat 4, log tan", rust: "raft-rs 0.7",
	}
)

func headline(d *data) string {
	t := newTable("clients", "1", "64", "256")
	for _, target := range targets {
		across(t, titles[target], clients, func(n int) string { return d.count("libraries", label(target, n)) })
	}
	across(t, "Millrace with callbacks, of raft-rs", clients, func(n int) string {
		return "× " + d.ratio("callbacks", label(millrace, n), label(rust, n), rate)
	})
	across(t, "Millrace with a process per node, of one process", clients, func(n int) string {
		return "× " + d.ratio("processes", label(true, n), label(false, n), rate)
	})
	return t.String() + fmt.Sprintf("\nWith 64 writes in flight per client, 256 clients reach %s writes per second. Offered ten times its capacity, Millrace still answers\n"+
		"%s of that capacity in time, and refuses the rest. The machine: %s.\n",
		d.count("in-flight", label(millrace, 64)), d.part("overload", label(millrace, 10, false), "of_capacity"), d.Machine)
}

func librariesTable(d *data) string {
	t := newTable("library", "clients", "write/s", "p50", "p99")
	for _, n := range clients {
		for _, target := range targets {
			own := label(target, n)
			t.row(titles[target], fmt.Sprint(n), d.count("libraries", own), d.time("libraries", own, p50), d.time("libraries", own, p99))
		}
	}
	return t.String()
}

func raftRS(d *data) string {
	t := newTable("Millrace, of raft-rs", "1 client", "64", "256")
	for _, kind := range [][2]string{{"callbacks", "callbacks"}, {"goroutines", "libraries"}} {
		for _, figure := range [][2]string{{"write/s", rate}, {"p99", p99}} {
			across(t, kind[0]+", "+figure[0], clients, func(n int) string { return d.spread(kind[1], label(millrace, n), label(rust, n), figure[1]) })
		}
	}
	return t.String()
}

func memory(d *data) string {
	t := newTable("write/s", "1 client", "64", "256")
	row := func(title, target string, callbacks bool) {
		across(t, title, clients, func(n int) string { return d.count("memory", label(target, callbacks, n)) })
	}
	row(titles[millrace]+", callbacks", millrace, true)
	row(titles[millrace]+", goroutines", millrace, false)
	row(titles["etcd"]+", callbacks", "etcd", true)
	row(titles["etcd"]+", goroutines", "etcd", false)
	row(titles[rust], rust, true)
	across(t, "Millrace with callbacks, of raft-rs", clients, func(n int) string {
		return d.spread("memory", label(millrace, true, n), label(rust, true, n), rate)
	})
	return t.String()
}

func inFlight(d *data) string {
	t := newTable("load", "write/s", "p50", "p99", "of `ceiling-disk`")
	row := func(title, set, own, ceiling string) {
		t.row(title, d.count(set, own), d.time(set, own, p50), d.time(set, own, p99), d.spread(set, own, ceiling, rate))
	}
	for _, n := range []int{16, 64} {
		row(fmt.Sprintf("256 clients with %d writes in flight each", n), "in-flight", label(millrace, n), label(disk, n))
	}
	row("64 clients with writes of 64 KiB", "large", millrace, disk)
	row("the same with raft-rs", "large", rust, disk)
	return t.String()
}

func onDisk(d *data) string {
	t := newTable("256 clients", "write/s", "p50", "p99", "of a state in memory")
	for _, load := range []struct {
		title    string
		inFlight int
	}{{"one write at a time", 1}, {"16 writes in flight each", 16}} {
		own := label(pebble, load.inFlight)
		t.row(load.title, d.count("on-disk", own), d.time("on-disk", own, p50), d.time("on-disk", own, p99),
			d.spread("on-disk", own, label(millrace, load.inFlight), rate))
	}
	return t.String()
}

func processes(d *data) string {
	t := newTable("a process per node, of one process", "1 client", "64", "256")
	for _, figure := range [][2]string{{"write/s", rate}, {"p50", p50}} {
		across(t, figure[0], clients, func(n int) string { return d.spread("processes", label(true, n), label(false, n), figure[1]) })
	}
	return t.String()
}

func connections(d *data) string {
	t, counts := newTable("write/s", "256 connections", "1,024", "4,096"), []int{256, 1024, 4096}
	across(t, "goroutines", counts, func(n int) string { return d.count("connections", label(false, n)) })
	across(t, "gnet", counts, func(n int) string { return d.count("connections", label(true, n)) })
	across(t, "gnet, of goroutines", counts, func(n int) string { return d.spread("connections", label(true, n), label(false, n), rate) })
	return t.String()
}

func zones(d *data) string {
	t := newTable("library", "1 client, write/s", "p99", "256 clients, write/s", "p99", "highest rate with p99 below 10 ms")
	for _, target := range targets {
		highest, lowerBound := d.count(maxRate, target), d.median(maxRate, target, "at_least") > 0
		switch found := d.median(maxRate, target, rate) > 0; {
		case lowerBound && found:
			highest = "at least " + highest
		case lowerBound:
			highest = "unknown"
		case !found:
			highest = "none"
		}
		alone, together := label(target, 1), label(target, 256)
		t.row(titles[target], d.count("zones", alone), d.time("zones", alone, p99), d.count("zones", together), d.time("zones", together, p99), highest)
	}
	return t.String()
}

func overload(d *data) string {
	t := newTable("offered, times the capacity", "1.2", "2", "5", "10", "recovery")
	for _, target := range slices.DeleteFunc(slices.Clone(targets), func(target string) bool { return target == rust }) {
		cells := []string{titles[target]}
		for _, times := range []float64{1.2, 2, 5, 10} {
			cells = append(cells, d.part("overload", label(target, times, false), "of_capacity"))
		}
		t.row(append(cells, d.recovery("overload", target))...)
	}
	return t.String()
}

// fastOverload is the other side of etcd's limit of 5,000 unapplied entries.
func fastOverload(d *data) string {
	t := newTable("offered, times a capacity of 10,000", "1.2", "2", "5")
	for _, target := range []string{millrace, "etcd"} {
		answered := func(times float64) string { return d.part("fast-overload", label(target, times, false), "of_capacity") }
		t.row(titles[target], answered(1.2), answered(2), answered(5))
	}
	return t.String()
}

func (d *data) recovery(set, target string) string {
	stalled := label(target, 0.5, true)
	if s := d.sample(set, stalled, "recovery"); s.median() == 0 {
		return "none" + s.mark
	}
	return d.time(set, stalled, "recovery")
}

// deployed gives each library in Go the faster of Go's default and its share of the cores, and says which.
func deployed(d *data) string {
	t := newTable("write/s", "1 client", "256 clients")
	for _, target := range targets {
		across(t, titles[target], []int{1, 256}, func(n int) string {
			all, share := label(target, n, false), label(target, n, true)
			switch {
			case target == rust:
				return d.count("deployed", share) + " (one thread)"
			case d.median("deployed", share, rate) > d.median("deployed", all, rate):
				return d.count("deployed", share) + " (share)"
			}
			return d.count("deployed", all) + " (all cores)"
		})
	}
	return t.String()
}

func groups(d *data) string {
	t := newTable("nodes", "one group, write/s", "16 groups, of one", "256 groups, of one")
	for _, where := range []struct {
		title string
		apart bool
	}{{"in one process", false}, {"a process each", true}} {
		single := label(where.apart, 1)
		t.row(where.title, d.count("groups", single),
			d.spread("groups", label(where.apart, 16), single, rate), d.spread("groups", label(where.apart, 256), single, rate))
	}
	return t.String()
}

func idle(d *data) string {
	value := func(figure string) float64 { return d.median(idleGroups, millrace, figure) }
	t := newTable("1,000 groups on each of three hosts", "")
	t.row("processor time at rest", fmt.Sprintf("%.2f cores a host", value("cores")))
	t.row("heap", fmt.Sprintf("%.0f KiB a group and host", value("kib")))
	t.row("opening them, beside reading the log", d.time(idleGroups, millrace, "opening"))
	t.row("until all have a leader again, after a host was lost", d.time(idleGroups, millrace, "leaders"))
	t.row("throughput of one busy group beside 999 at rest", d.part(idleGroups, millrace, "kept")+" of it alone")
	return t.String()
}

func settings(d *data) string {
	t := newTable("change", "throughput, of that without it")
	t.row("none: the same command twice, 64 clients", d.spread("settings", "few again", "few", rate))
	t.row("`--wal-backend tidwall`, 64 clients", d.spread("settings", "few tidwall", "few", rate))
	t.row("`--wal-backend tidwall`, 256 clients with 16 in flight", d.spread("settings", "many tidwall", "many", rate))
	t.row("TLS, the same load", d.spread("settings", "many tls", "many", rate))
	t.row("five nodes on the same cores, the same load", d.spread("settings", "many five", "many", rate))
	t.row("reads by lease instead of read index, nine beside each write", d.spread("reads", "lease", "linearizable", "read_per_s"))
	t.row("a new node gets a snapshot of 64 MiB, which takes "+d.time("snapshot", millrace, "installed"), d.part("snapshot", millrace, "kept"))
	return t.String()
}

func method(d *data) string {
	var text strings.Builder
	fmt.Fprintf(&text, "All figures are from builds with %s, on a virtual machine: %s.\n", d.Go, d.Machine)
	t := newTable("command", "commit", "CPU steal")
	for _, s := range sets {
		commands := "`" + strings.Join(slices.Compact(s.commands()), "`<br>`") + "`"
		if len(s.calls) > 1 {
			commands += fmt.Sprintf("<br>in turn, %d times", s.rounds)
		} else if s.name == idleGroups {
			commands += fmt.Sprintf("<br>%d times", s.rounds)
		}
		t.row(commands, d.Commits[s.name], d.steal(s.name))
	}
	return text.String() + "\n" + t.String()
}
