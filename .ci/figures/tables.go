package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// tables has the function that makes each block of the pages.
var tables = map[string]func(*data) string{
	"headline": headline, "libraries": librariesTable, "raft-rs": raftRS, "memory": memory, "in-flight": inFlight, "slow-syncs": slowSyncs,
	"on-disk": onDisk, "connections": connections, "fixed-rates": fixedRates, "overload": overload, "idle-groups": idle, "settings": settings, "method": methodTable,
	"ceiling": ceiling, "deployed": deployed, "fast-overload": fastOverload,
	"cpu": cpuTable, "fast-disk": fastDisk, "computing": computing, "on-disk-peers": onDiskPeers, "group-peers": groupPeers,
	"service": service, "compression": compression,
	"follower": follower, "histograms": histograms, "legend": legend,
}

const (
	millrace        = setting.Millrace
	rust            = "raft-rs"
	openraft        = "openraft"
	pebble          = "millrace-pebble"
	dragonboatState = "dragonboat-pebble-state"
	hashicorpState  = "hashicorp-pebble-state"
	disk            = setting.CeilingDisk
)

var (
	clients = []int{1, 256}
	targets = []string{millrace, "etcd", "hashicorp", "dragonboat-tan", rust}
	titles  = map[string]string{
		millrace: "**Millrace**", "etcd": "etcd/raft 3.6", "hashicorp": "hashicorp/raft 1.7", "dragonboat-tan": "dragonboat 4, log tan", rust: "raft-rs 0.7",
		"dragonboat-pebble": "dragonboat 4, log in pebble",
	}
)

// column compares all libraries. series returns the label of a library in its set.
type column struct {
	title, set string
	series     func(target string) string
}

func waiting(title string, clients int) column {
	return column{title, "libraries", func(target string) string { return label(target, clients) }}
}

func pipelined(title string, payload int) column {
	return column{title, "in-flight", func(target string) string { return label(target, payload) }}
}

const relativeToRust = "Millrace relative to raft-rs"

func headline(d *data) string {
	loads := []column{
		waiting("1 waiting client", 1), waiting("256 waiting clients", 256),
		pipelined("4,096 writes in flight", 128), pipelined("the same with 4 KiB each", 4<<10),
		{"256 waiting clients, a process per node", "deployed", func(target string) string { return label(target, 256, d.prefersShare(target, 256)) }},
		{"the same on cloud disks", "slow-syncs", func(target string) string { return label(target, time.Millisecond) }},
	}
	// At a fixed rate, all libraries have the same throughput.
	zones := column{"across zones, p99 at 20,000 write/s", "fixed-rates", func(target string) string { return label(target, 20_000) }}
	row := func(title string, cell func(column) string, last string) []string {
		cells := []string{title}
		for _, l := range loads {
			cells = append(cells, cell(l))
		}
		return append(cells, last)
	}
	t := newTable(row("durable writes per second", func(l column) string { return l.title }, zones.title)...)
	for _, target := range targets {
		count := func(l column) string { return d.count(l.set, l.series(target)) }
		t.row(row(titles[target], count, d.time(zones.set, zones.series(target), p99))...)
	}
	quotient := func(l column) string { return d.quotient(l.set, l.series(millrace), l.series(rust), rate) }
	t.row(row("Millrace ÷ raft-rs", quotient, d.quotient(zones.set, zones.series(millrace), zones.series(rust), p99)+" times as long")...)
	return d.withNotes(t)
}

func librariesTable(d *data) string {
	t := newTable("library", "1 client, p50", "p99", "256 clients, p50", "p99")
	for _, target := range targets {
		alone, together := label(target, 1), label(target, 256)
		t.row(titles[target], d.time("libraries", alone, p50), d.time("libraries", alone, p99),
			d.time("libraries", together, p50), d.time("libraries", together, p99))
	}
	return t.String()
}

func raftRS(d *data) string {
	t := newTable(relativeToRust, "1 client", "256 clients")
	for _, kind := range [][2]string{{"callbacks", "callbacks"}, {"goroutines", "libraries"}} {
		for _, figure := range [][2]string{{"write/s", rate}, {"p99", p99}} {
			across(t, kind[0]+", "+figure[0], clients, func(n int) string { return d.spread(kind[1], label(millrace, n), label(rust, n), figure[1]) })
		}
	}
	return t.String()
}

// memory is the benchmark that openraft publishes.
func memory(d *data) string {
	t := newTable("writes per second, in memory", "1 client", "256 clients", "4,096 clients")
	row := func(title, target string, callbacks bool) {
		across(t, title, []int{1, 256, 4096}, func(n int) string { return d.count("memory", label(target, callbacks, n)) })
	}
	row(titles[millrace]+", clients are callbacks", millrace, true)
	row(titles[millrace]+", clients are goroutines", millrace, false)
	row(titles[rust], rust, true)
	release := openraft
	for name := range d.Sets["memory"] {
		if words := strings.Fields(name); words[0] == openraft {
			release = label(openraft, words[1])
		}
	}
	row(release, release, true)
	return d.withNotes(t)
}

func inFlight(d *data) string {
	t := newTable("library", "128 bytes, write/s", "p99", "4 KiB, write/s", "p99")
	row := func(title string, cells func(payload int) []string) {
		t.row(slices.Concat([]string{title}, cells(128), cells(4<<10))...)
	}
	for _, target := range targets {
		row(titles[target], func(payload int) []string {
			return []string{d.count("in-flight", label(target, payload)), d.time("in-flight", label(target, payload), p99)}
		})
	}
	row(relativeToRust, func(payload int) []string {
		own, other := label(millrace, payload), label(rust, payload)
		return []string{d.spread("in-flight", own, other, rate), d.spread("in-flight", own, other, p99)}
	})
	return t.String()
}

func ceiling(d *data) string {
	t := newTable("load", "write/s", "p50", "p99", "write/s relative to `ceiling-disk`")
	row := func(title, set, own string) {
		t.row(title, d.count(set, own), d.time(set, own, p50), d.time(set, own, p99), d.spread(set, own, disk, rate))
	}
	row("256 clients with 64 writes in flight each", "deep", millrace)
	row("64 clients with writes of 64 KiB", "large", millrace)
	row("the same with raft-rs", "large", rust)
	return t.String()
}

var onDiskLoads = []struct {
	title    string
	inFlight int
}{{"one write at a time", 1}, {"16 writes in flight each", 16}}

func onDisk(d *data) string {
	t := newTable("256 clients", "write/s", "p50", "p99", "write/s relative to a state in memory", "p99 relative to it")
	for _, load := range onDiskLoads {
		own, inMemory := label(pebble, load.inFlight), label(millrace, load.inFlight)
		t.row(load.title, d.count("on-disk", own), d.time("on-disk", own, p50), d.time("on-disk", own, p99),
			d.spread("on-disk", own, inMemory, rate), d.spread("on-disk", own, inMemory, p99))
	}
	return t.String()
}

func onDiskPeers(d *data) string {
	t := newTable("256 clients", "write/s", "p99", "Millrace relative to it, write/s", "p99")
	for _, load := range onDiskLoads {
		for _, peer := range [][2]string{{titles["dragonboat-tan"], dragonboatState}, {titles["hashicorp"], hashicorpState}} {
			own, other := label(pebble, load.inFlight), label(peer[1], load.inFlight)
			t.row(peer[0]+", "+load.title, d.count("on-disk", other), d.time("on-disk", other, p99),
				d.spread("on-disk", own, other, rate), d.spread("on-disk", own, other, p99))
		}
	}
	return t.String()
}

func fastDisk(d *data) string {
	const set = "fast-disk"
	t := newTable("Millrace, logs in tmpfs", "write/s", "p99", "write/s relative to raft-rs", "p99 relative to raft-rs")
	for _, load := range []struct {
		title     string
		clients   int
		callbacks bool
	}{{"1 waiting client", 1, false}, {"256 waiting clients", 256, false}, {"256 clients with callbacks", 256, true}} {
		own, other := label(millrace, load.clients, load.callbacks), label(rust, load.clients, load.callbacks)
		t.row(load.title, d.count(set, own), d.time(set, own, p99), d.spread(set, own, other, rate), d.spread(set, own, other, p99))
	}
	return t.String()
}

func computing(d *data) string {
	const set = "computing"
	t := newTable("library", "clients", "write/s", "p99", "p99.9")
	for _, n := range []int{16, 256} {
		for _, target := range []string{millrace, "etcd"} {
			own := label(target, n)
			t.row(titles[target], fmt.Sprint(n), d.count(set, own), d.time(set, own, p99), d.time(set, own, p999))
		}
		relative := func(figure string) string { return d.spread(set, label(millrace, n), label("etcd", n), figure) }
		t.row("Millrace relative to etcd/raft", fmt.Sprint(n), relative(rate), relative(p99), relative(p999))
	}
	return t.String()
}

func cpuTable(d *data) string {
	const set = "cpu"
	t := newTable("256 clients", "write/s", "CPU time per write, all nodes", "the leader", "a follower")
	row := func(title string, first string, cell func(figure string) string) {
		t.row(title, first, cell(cpu), cell(leaderCPU), cell(followerCPU))
	}
	absolute := func(title, own string) {
		row(title, d.count(set, own), func(figure string) string { return d.micros(set, own, figure) })
	}
	for _, kind := range []struct {
		title     string
		callbacks bool
	}{{"callbacks", true}, {"goroutines", false}} {
		own, other := label(millrace, 256, kind.callbacks), label(rust, 256, kind.callbacks)
		relative := func(figure string) string { return d.spread(set, own, other, figure) }
		absolute(titles[millrace]+", "+kind.title, own)
		row("the same relative to raft-rs", relative(rate), relative)
	}
	absolute(titles[rust], label(rust, 256, true))
	return t.String()
}

func service(d *data) string {
	const set = "service"
	t := newTable("library", "write/s", "p50", "p99", "CPU time per write")
	row := func(title, own string) {
		t.row(title, d.count(set, own), d.time(set, own, p50), d.time(set, own, p99), d.micros(set, own, cpu))
	}
	row(titles[millrace], label(millrace, false))
	row(titles[millrace]+" with sessions and TLS", label(millrace, true))
	for _, peer := range []string{"etcd", "dragonboat-tan"} {
		row(titles[peer], label(peer, false))
	}
	across(t, "Millrace relative to etcd/raft", []string{rate, p50, p99, cpu}, func(figure string) string {
		return d.spread(set, label(millrace, false), label("etcd", false), figure)
	})
	return t.String()
}

func compression(d *data) string {
	const set = "compression"
	t := newTable("writes", "write/s", "CPU time", "bytes on disk", "bytes sent")
	for _, payload := range []struct {
		title string
		bytes int
	}{{"128 bytes", 128}, {"4 KiB", 4 << 10}} {
		for _, kind := range [][2]string{{payload.title, setting.CompressionNone}, {"with S2", "s2"}, {"with zstd", "zstd"}} {
			own := label(payload.bytes, kind[1])
			t.row(kind[0], d.count(set, own), d.micros(set, own, cpu), d.number(set, own, diskBytes), d.number(set, own, wireBytes))
		}
	}
	return t.String()
}

func connections(d *data) string {
	t, counts := newTable("write/s", "256 connections", "1,024", "4,096"), []int{256, 1024, 4096}
	across(t, "goroutines", counts, func(n int) string { return d.count("connections", label(false, n)) })
	across(t, "gnet", counts, func(n int) string { return d.count("connections", label(true, n)) })
	across(t, "gnet relative to goroutines", counts, func(n int) string { return d.spread("connections", label(true, n), label(false, n), rate) })
	return t.String()
}

func fixedRates(d *data) string {
	const set = "fixed-rates"
	t := newTable("library", "2,000 write/s, p50", "p99", "20,000 write/s, p50", "p99")
	row := func(title string, cell func(due int, figure string) string) {
		t.row(title, cell(2000, p50), cell(2000, p99), cell(20_000, p50), cell(20_000, p99))
	}
	for _, target := range targets {
		row(titles[target], func(due int, figure string) string { return d.time(set, label(target, due), figure) })
	}
	row("Millrace relative to etcd/raft", func(due int, figure string) string {
		return d.spread(set, label(millrace, due), label("etcd", due), figure)
	})
	return t.String()
}

func slowSyncs(d *data) string {
	const set = "slow-syncs"
	t := newTable("library", "simulated sync", "write/s", "p50", "p99")
	rows := func(sync time.Duration, targets ...string) {
		title := fmt.Sprint(sync.Milliseconds(), " ms")
		for _, target := range targets {
			own := label(target, sync)
			t.row(titles[target], title, d.count(set, own), d.time(set, own, p50), d.time(set, own, p99))
		}
		relative := func(figure string) string { return d.spread(set, label(millrace, sync), label(rust, sync), figure) }
		t.row(relativeToRust, title, relative(rate), relative(p50), relative(p99))
	}
	rows(time.Millisecond, targets...)
	rows(4*time.Millisecond, millrace, rust)
	return t.String()
}

func overload(d *data) string {
	t := newTable("offered load", "1.2 × capacity", "2 ×", "5 ×", "10 ×", "recovery")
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
	t := newTable("offered load", "1.2 × capacity", "2 ×", "5 ×")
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

// prefersShare reports whether a library with a process per node is faster with its share of the
// cores than with all of them. raft-rs has one thread either way, and runs only with its share.
func (d *data) prefersShare(target string, clients int) bool {
	return target == rust || d.median("deployed", label(target, clients, true), rate) > d.median("deployed", label(target, clients, false), rate)
}

func deployed(d *data) string {
	t := newTable("write/s", "1 client", "256 clients")
	for _, target := range targets {
		across(t, titles[target], []int{1, 256}, func(n int) string {
			share := d.prefersShare(target, n)
			figure := d.count("deployed", label(target, n, share))
			switch {
			case target == rust:
				return figure + " (one thread)"
			case share:
				return figure + " (share)"
			}
			return figure + " (all cores)"
		})
	}
	return t.String()
}

func follower(d *data) string {
	const set = "follower"
	direct, forwarded := label(false), label(true)
	t := newTable("256 clients with 16 writes in flight each", "write/s", "p50", "p99")
	row := func(title, own string) { t.row(title, d.count(set, own), d.time(set, own, p50), d.time(set, own, p99)) }
	row("at the leader", direct)
	row("at a follower", forwarded)
	across(t, "a follower relative to the leader", []string{rate, p50, p99}, func(figure string) string { return d.spread(set, forwarded, direct, figure) })
	return t.String()
}

func groupPeers(d *data) string {
	const set = "group-peers"
	t, counts := newTable("in one process", "1 group", "16", "256"), []int{1, 16, 256}
	peers := []string{"dragonboat-tan", "dragonboat-pebble"}
	for _, target := range append([]string{millrace}, peers...) {
		across(t, titles[target]+", write/s", counts, func(n int) string { return d.count(set, label(target, n)) })
	}
	across(t, "Millrace relative to its one group", counts, func(n int) string {
		if n == 1 {
			return "1"
		}
		return d.spread(set, label(millrace, n), label(millrace, 1), rate)
	})
	for _, peer := range peers {
		across(t, "Millrace relative to "+titles[peer], counts, func(n int) string { return d.spread(set, label(millrace, n), label(peer, n), rate) })
	}
	return t.String()
}

func idle(d *data) string {
	value := func(figure string) float64 { return d.median(idleGroups, millrace, figure) }
	t := newTable("1,000 groups on each of three hosts", "")
	t.row("CPU use while idle", fmt.Sprintf("%.2f cores per host", value("cores")))
	t.row("heap", fmt.Sprintf("%.0f KiB per group and host", value("kib")))
	t.row("time to create them", d.time(idleGroups, millrace, "opening"))
	t.row("time until all have a leader again after a host is lost", d.time(idleGroups, millrace, "leaders"))
	t.row("throughput of one busy group beside 999 idle ones, relative to running alone", d.part(idleGroups, millrace, "kept"))
	return t.String()
}

func settings(d *data) string {
	t := newTable("change", "throughput relative to that without the change")
	t.row("none: the same command twice, 64 clients", d.spread("settings", "few again", "few", rate))
	t.row("`--wal-backend tidwall`, 64 clients", d.spread("settings", "few tidwall", "few", rate))
	t.row("`--wal-backend tidwall`, 256 clients with 16 in flight", d.spread("settings", "many tidwall", "many", rate))
	t.row("TLS, the same load", d.spread("settings", "many tls", "many", rate))
	t.row("five nodes on the same cores, the same load", d.spread("settings", "many five", "many", rate))
	t.row("lease reads instead of read index, at nine reads per write", d.spread("reads", "lease", "linearizable", "read_per_s"))
	t.row("a new node gets a snapshot of 64 MiB, which takes "+d.time("snapshot", millrace, "installed"), d.part("snapshot", millrace, "kept"))
	return t.String()
}

func methodTable(d *data) string {
	var platforms []platform
	for _, s := range sets {
		if m, measured := d.Methods[s.name]; measured {
			platforms = including(platforms, m.platform)
		}
	}
	t := newTable("command", "commit", "machine", "CPU steal")
	for _, s := range sets {
		m, measured := d.Methods[s.name]
		if !measured {
			continue
		}
		commands := "`" + strings.Join(slices.Compact(slices.Clone(m.Commands)), "`<br>`") + "`"
		if m.Turns > 0 && len(m.Commands) > 1 {
			commands += fmt.Sprintf("<br>in turn, %d times", m.Turns)
		} else if m.Turns > 0 {
			commands += fmt.Sprintf("<br>%d times", m.Turns)
		}
		t.row(commands, m.Commit, fmt.Sprint(1+slices.Index(platforms, m.platform)), d.steal(s.name))
	}
	text := ""
	for i, p := range platforms {
		text += fmt.Sprintf("- Machine %d is virtual: %s. The builds are from %s.\n", i+1, p.Machine, p.Go)
	}
	return text + "\n" + t.String()
}
