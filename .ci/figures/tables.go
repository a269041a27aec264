package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/builtin"
	_ "github.com/millrace/millrace/profiles" // for package builtin
)

// tables has the function that makes each block of the pages.
var tables = map[string]func(*data) string{
	"million": million, "headline": headline, "histograms": histograms, "components": components,
	"legend": legend, "service": service, "libraries": librariesTable, "in-flight": inFlight, "memory": memory, "fixed-rates": zonesTable,
	independent:  independentTable,
	"slow-syncs": slowSyncs, "on-disk": onDisk, "compression": compression, compressionAlone: aloneCompression,
	"overload": overload, overloadedCores: coresOverload, "group-peers": groupPeers,
	"idle-groups": idle, largeState: largeStateTable, "settings": settings, "losses": losses,
	eventLoops: loopsTable, "deployed": deployed, "method": methodTable, ledger: ledgerTable,
	ledgerFaults: faultsTable, sustained: sustainedTable, "readme-speed": readmeSpeed,
}

const (
	millrace        = setting.Millrace
	rust            = "raft-rs"
	openraft        = "openraft"
	pebble          = "millrace-pebble"
	dragonboatState = "dragonboat-pebble-state"
	hashicorpState  = "hashicorp-pebble-state"
)

var (
	targets = []string{millrace, "etcd", "hashicorp", "dragonboat-tan", rust}
	// forwarders are the other libraries whose followers take writes.
	forwarders = []string{"etcd", "dragonboat-tan"}
	titles     = map[string]string{
		millrace: "**Millrace**", "etcd": "etcd/raft 3.6", "hashicorp": "hashicorp/raft 1.7", "dragonboat-tan": "dragonboat 4, Tan log", rust: "raft-rs 0.7",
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

// comparedRows has the set and series of each durable row of million whose load is also measured
// beside other libraries. The table repeats those figures, since the machine's drift would make a
// second measurement contradict them.
var comparedRows = map[string][2]string{
	"durable, 256 waiting clients": {"libraries", label(millrace, 256)},
	"durable, 1 waiting client":    {"libraries", label(millrace, 1)},
}

// million has the rows of the profile, in its order.
func million(d *data) string {
	const set = "million"
	t := newTable("`./bench.sh run million`", "writes per second", "p50", "p99")
	text, unread := builtin.Profile(set)
	plan, err := setting.ParseProfile(set, set, text)
	d.missing = errors.Join(d.missing, unread, err)
	for _, part := range plan.Parts() {
		set, own := set, part.Row()
		if same, found := comparedRows[own]; found {
			set, own = same[0], same[1]
		}
		if d.awaits(set, own) {
			t.row(part.Row(), awaited, "", "")
			continue
		}
		t.row(part.Row(), d.count(set, own), d.time(set, own, p50), d.time(set, own, p99))
	}
	return t.String()
}

// The columns of the README's comparison. Few waiting clients on a real disk are not among them:
// their idle cores halt, which a virtual machine counts as CPU steal, so those rounds are rarely
// quiet.
var (
	asService  = column{"as a service, 2,048 clients", busyService, func(target string) string { return label(target, false) }}
	deep       = pipelined("4,096 writes in flight", 128)
	cloudDisks = column{"256 waiting clients, simulated cloud disks", "slow-syncs", func(target string) string { return label(target, time.Millisecond) }}
	fewWrites  = atRate(2000)
	manyWrites = atRate(20_000)
)

func atRate(writesPerS int) column {
	title := setting.Count(writesPerS) + " independent write/s"
	return column{title, independent, func(target string) string { return label(target, writesPerS) }}
}

// headline has no ratios, since those within rounds would differ from the quotients of its figures.
func headline(d *data) string {
	t := newTable("durable writes per second", deep.title, asService.title, cloudDisks.title, "p99 at "+fewWrites.title, "p99 at 20,000")
	for _, target := range targets {
		count := func(load column) string { return d.count(load.set, load.series(target)) }
		served := notMeasured
		if target == millrace || slices.Contains(forwarders, target) {
			served = count(asService)
		}
		if target == millrace {
			served += "<br>with sessions and TLS: " + d.count(busyService, label(millrace, true))
		}
		tail := func(load column) string { return d.time(load.set, load.series(target), p99) }
		t.row(titles[target], count(deep), served, count(cloudDisks), tail(fewWrites), tail(manyWrites))
	}
	return t.String()
}

// components describes the libraries that Millrace is built on.
func components(d *data) string {
	effect := func(own string) string { return d.spread("settings", own, "many", rate) }
	shrunk := func(kind string) string {
		return d.ratios("compression", label(4<<10, kind), label(4<<10, setting.CompressionNone), diskBytes).format(twoDecimals)
	}
	t := newTextTable("library", "job", "setting, and the suite's flag", "relative throughput", "default")
	t.row("tidwall/wal", "writes the log's files", "`Config.WALBackend`, `--wal-backend tidwall`", effect("many tidwall"),
		"No: the built-in writer copies less.")
	t.row("gnet", "reads from peers in event loops", "`Config.EventLoops`, `--net gnet,gnet-tls`", loopsSummary(d),
		"No: each loop needs a spare processor, and [the gain depends on the load](#event-loops).")
	t.row("klauspost/compress", "compresses entries", "`Config.Compression`, `--compression s2,zstd --content json`",
		fmt.Sprintf("S2 %s, zstd %s; the log shrinks to %s and %s of its size",
			d.compressedRate(4<<10, "s2"), d.compressedRate(4<<10, "zstd"), shrunk("s2"), shrunk("zstd")),
		"No: it pays only for data that compresses.")
	t.row("HdrHistogram", "records latencies in the suite", "`Config.Stages`, `--stages`",
		d.spread("settings", "many", "many without stages", rate)+", for recording the stages of writes",
		"In the suite, for accurate tails. Your program doesn't link it.")
	return t.String()
}

func librariesTable(d *data) string {
	return byTwoLoads(d, waiting("1 client", 1), waiting("256 clients", 256))
}

func inFlight(d *data) string {
	return byTwoLoads(d, pipelined("128 bytes", 128), pipelined("4 KiB", 4<<10))
}

// byTwoLoads has the rate and p99 of all libraries.
func byTwoLoads(d *data, loads ...column) string {
	t := newTable("library", loads[0].title+", write/s", "p99", loads[1].title+", write/s", "p99")
	row := func(title string, cell func(load column, figure string) string) {
		t.row(title, cell(loads[0], rate), cell(loads[0], p99), cell(loads[1], rate), cell(loads[1], p99))
	}
	for _, target := range targets {
		row(titles[target], func(load column, figure string) string {
			if figure == rate {
				return d.count(load.set, load.series(target))
			}
			return d.time(load.set, load.series(target), figure)
		})
	}
	row(relativeToRust, func(load column, figure string) string {
		return d.spread(load.set, load.series(millrace), load.series(rust), figure)
	})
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
	return t.String()
}

func onDisk(d *data) string {
	const set = "on-disk"
	t := newTable("256 clients", "one write each, write/s", "p99", "16 in flight each, write/s", "p99")
	for _, row := range [][2]string{
		{titles[millrace] + ", state in pebble", pebble},
		{"dragonboat 4, state in pebble", dragonboatState}, {titles["hashicorp"] + ", state in pebble", hashicorpState},
	} {
		few, many := label(row[1], 1), label(row[1], 16)
		t.row(row[0], d.count(set, few), d.time(set, few, p99), d.count(set, many), d.time(set, many, p99))
	}
	return t.String()
}

func service(d *data) string {
	const few = "service"
	t := newTable("library", "256 clients, write/s", "p50", "p99", "CPU time per write", "2,048 clients, write/s", "p99")
	row := func(title, own string) {
		t.row(title, d.count(few, own), d.time(few, own, p50), d.time(few, own, p99), d.micros(few, own, cpu),
			d.count(busyService, own), d.time(busyService, own, p99))
	}
	row(titles[millrace], label(millrace, false))
	row(titles[millrace]+" with sessions and TLS", label(millrace, true))
	for _, peer := range forwarders {
		row(titles[peer], label(peer, false))
	}
	relative := func(set, figure string) string {
		return d.spread(set, label(millrace, false), label("etcd", false), figure)
	}
	t.row("Millrace relative to etcd/raft", relative(few, rate), relative(few, p50), relative(few, p99), relative(few, cpu),
		relative(busyService, rate), relative(busyService, p99))
	return t.String()
}

// compressedRate returns the throughput relative to that without compression. Both pages print it.
func (d *data) compressedRate(payloadBytes int, kind string) string {
	if kind == setting.CompressionNone {
		return "1"
	}
	return d.spread("compression", label(payloadBytes, kind), label(payloadBytes, setting.CompressionNone), rate)
}

func aloneCompression(d *data) string {
	t := newTable("a lone node, 4 KiB", "write/s", "relative throughput")
	plain := label(4<<10, setting.CompressionNone)
	t.row("uncompressed", d.count(compressionAlone, plain), "1")
	for _, kind := range [][2]string{{"with S2", "s2"}, {"with zstd", "zstd"}} {
		own := label(4<<10, kind[1])
		t.row(kind[0], d.count(compressionAlone, own), d.spread(compressionAlone, own, plain, rate))
	}
	return t.String()
}

func compression(d *data) string {
	const set = "compression"
	t := newTable("writes", "relative throughput", "CPU time", "bytes on disk", "bytes sent")
	for _, payload := range []struct {
		title string
		bytes int
	}{{"128 bytes", 128}, {"4 KiB", 4 << 10}} {
		for _, kind := range [][2]string{{payload.title, setting.CompressionNone}, {"with S2", "s2"}, {"with zstd", "zstd"}} {
			own := label(payload.bytes, kind[1])
			t.row(kind[0], d.compressedRate(payload.bytes, kind[1]),
				d.micros(set, own, cpu), d.number(set, own, diskBytes), d.number(set, own, wireBytes))
		}
	}
	return t.String()
}

func zonesTable(d *data) string { return fixedRates(d, "fixed-rates") }

func independentTable(d *data) string { return fixedRates(d, independent) }

// fixedRates compares the latencies of all libraries at two rates.
func fixedRates(d *data, set string) string {
	t := newTable("library", "2,000 write/s, p50", "p99", "20,000 write/s, p50", "p99")
	row := func(title string, cell func(due int, figure string) string) {
		t.row(title, cell(2000, p50), cell(2000, p99), cell(20_000, p50), cell(20_000, p99))
	}
	for _, target := range targets {
		row(titles[target], func(due int, figure string) string { return d.time(set, label(target, due), figure) })
	}
	relativeTo := func(title, other string) {
		row(title, func(due int, figure string) string {
			return d.spread(set, label(millrace, due), label(other, due), figure)
		})
	}
	relativeTo("Millrace relative to etcd/raft", "etcd")
	relativeTo(relativeToRust, rust)
	return t.String()
}

func slowSyncs(d *data) string {
	const set = "slow-syncs"
	t := newTable("library", "write/s", "p50", "p99")
	rows := func(sync time.Duration, suffix string, targets ...string) {
		for _, target := range targets {
			own := label(target, sync)
			t.row(titles[target]+suffix, d.count(set, own), d.time(set, own, p50), d.time(set, own, p99))
		}
		relative := func(figure string) string { return d.spread(set, label(millrace, sync), label(rust, sync), figure) }
		t.row(relativeToRust, relative(rate), relative(p50), relative(p99))
	}
	rows(time.Millisecond, "", targets...)
	rows(4*time.Millisecond, ", 4 ms syncs", millrace, rust)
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

func coresOverload(d *data) string {
	t := newTable("write/s", "256 waiting clients", "offered", "answered without a limit", "with a `CallsMax` of "+setting.Count(callsMax), "its p99")
	for _, row := range []struct {
		title    string
		sessions bool
		offered  int
	}{{"`Propose` at the leader", false, offeredAtLeader}, {"a session pool on each node", true, offeredInPools}} {
		unlimited, limited := label(row.sessions, row.offered, 0), label(row.sessions, row.offered, callsMax)
		t.row(row.title, d.count(overloadedCores, label(row.sessions, 0, 0)), setting.Count(row.offered),
			d.answered(overloadedCores, unlimited), d.answered(overloadedCores, limited), d.time(overloadedCores, limited, p99))
	}
	return t.String()
}

// answered returns the median rate of the valid rounds, and says in how many the generator fell
// behind. Those have no figures, but leaving them out silently would show only the lucky rounds.
func (d *data) answered(set, label string) string {
	s, collapsed := d.series(set, label), 0
	for _, v := range s[behind] {
		if v == 1 {
			collapsed++
		}
	}
	if collapsed == 0 {
		return d.count(set, label)
	}
	text := fmt.Sprintf("collapsed in %d of %d rounds", collapsed, s.length())
	if collapsed < s.length() {
		text += ", else " + d.count(set, label)
	}
	return text
}

func (d *data) recovery(set, target string) string {
	stalled := label(target, 0.5, true)
	if s := d.sample(set, stalled, "recovery"); s.median() == 0 {
		return "none" + s.mark
	}
	return d.time(set, stalled, "recovery")
}

func groupPeers(d *data) string {
	const set = "group-peers"
	t, counts := newTable("write/s", "1 group", "16", "256"), []int{1, 16, 256}
	for _, target := range []string{millrace, "dragonboat-tan", "dragonboat-pebble"} {
		across(t, titles[target], counts, func(n int) string { return d.count(set, label(target, n)) })
	}
	return t.String()
}

func idle(d *data) string {
	value := func(figure string) float64 { return d.median(idleGroups, millrace, figure) }
	t := newTable("1,000 groups on each of three hosts", "")
	t.row("CPU use while idle", fmt.Sprintf("%.2f cores per host", value("cores")))
	t.row("heap", fmt.Sprintf("%.0f KiB per group and host", value("kib")))
	t.row("time to create them", d.time(idleGroups, millrace, "opening"))
	t.row("time to replace a lost host's leaders", d.time(idleGroups, millrace, "leaders"))
	t.row("throughput of one busy group beside 999 idle ones, relative to running alone", d.part(idleGroups, millrace, "kept"))
	return t.String()
}

func settings(d *data) string {
	t := newTable("change", "relative throughput")
	t.row("none: the same command twice, with 4,096 writes in flight", d.spread("settings", "many again", "many", rate))
	t.row("TLS", d.spread("settings", "many tls", "many", rate))
	t.row("an event loop for each node, all in one process", d.spread("settings", "many gnet", "many", rate))
	t.row("five nodes on the same cores", d.spread("settings", "many five", "many", rate))
	t.row("gnet instead of goroutines, serving 1,024 client connections", d.spread("connections", label(true, 1024), label(false, 1024), rate))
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
	t := newTable("command", "commit", "machine", "CPU steal", "pauses")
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
		t.row(commands, m.Commit, fmt.Sprint(1+slices.Index(platforms, m.platform)), d.steal(s.name), d.pausedShare(s.name))
	}
	text := ""
	for i, p := range platforms {
		text += fmt.Sprintf("- Machine %d is virtual: %s. The builds are from %s.\n", i+1, p.Machine, p.Go)
	}
	return text + "\n" + t.String()
}
