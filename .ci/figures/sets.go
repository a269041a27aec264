package main

import (
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// set is what is measured together.
type set struct {
	name   string
	rounds int
	calls  []call
	// label names the series of a result within its call; nil if the call has only one.
	label func(*result.Result) string
}

// call is a command line of ./bench.sh. Its name, if it has one, begins the labels of its series.
type call struct{ name, arguments string }

const (
	brief     = " --duration 1s --warmup 300ms"
	inGo      = "etcd,hashicorp,dragonboat-tan"
	libraries = " --target millrace --peer " + inGo + ",raft-rs"
	few, many = "run one-in-flight --clients 64" + brief, "run durable" + brief
)

// Sets that are not read like the others.
const (
	maxRate     = "max-rate"
	idleGroups  = "idle-groups"
	idleCommand = "go test -count 1 ./engine/tests/hosts -run IdleGroups -cost.groups 1000 -v"
)

func one(arguments string) []call { return []call{{"", arguments}} }

func label(values ...any) string {
	text := fmt.Sprintln(values...)
	return text[:len(text)-1]
}

func byTarget(r *result.Result) string { return r.Target }

func byClients(r *result.Result) string { return label(r.Target, r.Clients) }

func byLoad(r *result.Result) string {
	return label(r.Target, r.Rate/float64(r.Capacity), r.Event != "")
}

var sets = []set{
	{"libraries", 8, one("peers one-in-flight" + libraries + brief), byClients},
	{"in-flight", 8, one("peers durable --payload 128,4KiB" + libraries + brief),
		func(r *result.Result) string { return label(r.Target, r.Payload) }},
	{"callbacks", 8, one("peers one-in-flight --callbacks --target millrace --peer raft-rs" + brief), byClients},
	{"processes", 8, one("run one-in-flight --processes=false,true" + brief),
		func(r *result.Result) string { return label(r.Processes, r.Clients) }},
	{"deployed", 6, one("peers one-in-flight --processes --connections 0 --gomaxprocs 0,share --clients 1,256" + libraries + brief),
		func(r *result.Result) string { return label(r.Target, r.Clients, r.Procs > 0) }},
	{"memory", 8, one("peers minimized --clients 1,64,256 --callbacks=false,true --target millrace --peer etcd,raft-rs --duration 400ms --warmup 150ms"),
		func(r *result.Result) string { return label(r.Target, r.Callbacks, r.Clients) }},
	{"deep", 8, one(many + " --inflight 64 --target millrace,ceiling-disk"), byTarget},
	{"large", 8, one("peers one-in-flight --clients 64 --payload 64KiB --target millrace,ceiling-disk --peer raft-rs" + brief), byTarget},
	{"on-disk", 6, one("peers durable --inflight 1,16 --target millrace --peer " + pebble + " --duration 3s --warmup 1s"),
		func(r *result.Result) string { return label(r.Target, r.Inflight) }},
	{"groups", 8, one("run many-groups --processes=false,true" + brief),
		func(r *result.Result) string { return label(r.Processes, r.Groups) }},
	{"settings", 8, []call{
		{"few", few}, {"few again", few}, {"few tidwall", few + " --wal-backend tidwall"},
		{"many", many}, {"many tidwall", many + " --wal-backend tidwall"}, {"many tls", many + " --net tls"}, {"many five", many + " --nodes 5"},
	}, nil},
	{"reads", 6, one("run read-mix --read linearizable,lease" + brief), func(r *result.Result) string { return r.Read }},
	{"connections", 6, one("run one-in-flight --processes --clients 256,1024,4096 --connections 4096 --front-end goroutines,gnet" + brief),
		func(r *result.Result) string { return label(r.FrontEnd != "", r.Clients) }},
	{"zones", 6, one("peers three-zones --clients 1,256" + libraries + brief), byClients},
	{maxRate, 1, one("max-rate three-zones --connections 1 --p99 10ms"), nil},
	{"overload", 1, one("peers overload --warmup 3s --peer " + inGo), byLoad},
	{"fast-overload", 1, one("peers overload --capacity 10000 --rate 12000,20000,50000 --event none --attempts 1 --warmup 4s --duration 4s --peer etcd"), byLoad},
	{"snapshot", 6, one("run snapshot-under-load --event snapshot"), byTarget},
	{idleGroups, 6, nil, nil},
}

// commands returns the command lines of a set, as a reader would type them.
func (s *set) commands() (lines []string) {
	if s.name == idleGroups {
		return []string{idleCommand}
	}
	for _, c := range s.calls {
		line := "./bench.sh " + c.arguments
		if len(s.calls) == 1 && s.rounds > 1 {
			line += fmt.Sprint(" --rounds ", s.rounds)
		}
		lines = append(lines, line)
	}
	return lines
}
