package main

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

const roundsDefault = 6

// Names of the profiles, and of the row in each that repeats another.
const (
	million     = "million"
	libraries   = "libraries"
	independent = "independent-writes"
	settings    = "settings"

	control = "control"
)

// command is one run of the suite.
type command struct {
	set, verb, profile string
	flags              string
}

const (
	besideCeiling = " --target " + setting.Millrace + "," + setting.CeilingDisk
	besideOthers  = " --peer etcd,hashicorp,dragonboat-tan,raft-rs"
)

// The set libraries needs two profiles, since the rows of a profile share their disks.
var commands = []command{
	{million, "run", million, besideCeiling + " --duration 1s --warmup 1s"},
	{libraries, "peers", libraries, besideCeiling + besideOthers},
	{libraries, "peers", independent, besideOthers},
	{settings, "run", settings, ""},
}

// line returns the command as a reader would type it.
func (c command) line(o options) string {
	line := fmt.Sprintf("./bench.sh %s %s%s --rounds %d", c.verb, c.profile, c.flags, o.rounds)
	if o.duration > 0 {
		line += fmt.Sprintf(" --duration %v --warmup %v", o.duration, o.duration/2)
	}
	return line
}

// library is a target of the suite, and its name in the pages.
type library struct{ target, title string }

var others = []library{
	{"etcd", "etcd/raft 3.6"}, {"hashicorp", "hashicorp/raft 1.7"}, {"dragonboat-tan", "dragonboat 4"}, {"raft-rs", "raft-rs 0.7"},
}

// row is a row of a table, and of a profile.
type row struct {
	title         string
	profile, name string
	figure        figure
	// of and to name two rows of the profile whose ratio the table shows, both on Millrace.
	of, to string
}

func rateOf(name, title string) row {
	return row{title: title, profile: million, name: name, figure: rate}
}

// The rows of million that the README shows too.
var (
	smallBatches = rateOf("durable, batches of 16-byte writes", "batches of 16-byte writes")
	intoMap      = rateOf("durable, batches of 16-byte writes, map of 100,000 keys", "the same into a map of 100,000 keys")
	manyWaiting  = rateOf("durable, 256 waiting clients", "256 waiting clients")
)

var millionRows = []row{
	smallBatches,
	intoMap,
	rateOf("durable, batches of 16-byte writes, tidwall/wal and gnet", "the first row with tidwall/wal and gnet"),
	rateOf("durable, batches of 128-byte writes", "batches of 128-byte writes"),
	manyWaiting,
	rateOf("durable, 1 waiting client", "1 waiting client"),
	rateOf("in memory, 256 goroutines", "in memory, 256 goroutines"),
	rateOf("in memory, 256 callbacks", "in memory, 256 callbacks"),
}

// The rows of the set libraries that the README shows too.
var (
	inFlight = row{
		title: "rate, 4,096 writes in flight", profile: libraries, name: "4,096 writes in flight", figure: rate,
		of: control, to: "4,096 writes in flight",
	}
	waiting   = row{title: "rate, 256 waiting clients", profile: libraries, name: "256 waiting clients", figure: rate}
	lightLoad = row{
		title: "p99 at 2,000 write/s", profile: independent, name: "2,000 writes a second", figure: p99,
		of: control, to: "2,000 writes a second",
	}
)

var libraryRows = []row{
	inFlight,
	{title: "the same with writes of 4 KiB", profile: libraries, name: "4,096 writes of 4 KiB in flight", figure: rate},
	waiting,
	{title: "rate, 1 waiting client", profile: libraries, name: "1 waiting client", figure: rate},
	lightLoad,
}

func effect(title, of, to string) row {
	return row{title: title, profile: settings, figure: rate, of: of, to: to}
}

var settingRows = []row{
	effect("none: the control", control, "defaults"),
	effect("`TLS`", "TLS", "defaults"),
	effect("five nodes on the same cores", "five nodes", "defaults"),
	effect("`WALBackend`: tidwall/wal", "tidwall/wal", "defaults"),
	effect("`EventLoops`: gnet", "gnet", "defaults"),
	effect("`Compression`: S2, on 4 KiB of JSON", "JSON with S2", "JSON"),
	effect("the same with zstd", "JSON with zstd", "JSON"),
}

// pictured has the rows that get a panel in the picture. Only at a fixed rate do all libraries
// have the same load, so that their latencies can be compared.
var pictured = []row{lightLoad}

var (
	rateColumn    = column{"writes per second", own(rate)}
	ceilingColumn = column{"relative to the disk's ceiling", ofCeiling}
	controlColumn = column{"control", betweenRows}
)

func libraryColumns() (columns []column) {
	for _, l := range others {
		columns = append(columns, column{l.title, against(l.target)})
	}
	return append(columns, controlColumn)
}

// tables has the tables of the pages, by the names of their blocks.
var tables = map[string]table{
	"readme-rates":  {"load", []row{smallBatches, intoMap, manyWaiting}, []column{rateColumn}},
	"readme-ratios": {"Millrace relative to", []row{inFlight, waiting, lightLoad}, libraryColumns()},

	million:   {"load", millionRows, []column{rateColumn, {"p99, ms", own(p99)}, ceilingColumn}},
	libraries: {"Millrace relative to", libraryRows, slices.Concat(libraryColumns(), []column{{"disk's ceiling", ofCeiling}})},
	settings:  {"setting", settingRows, []column{{"relative rate", betweenRows}}},
}
