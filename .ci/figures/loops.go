package main

import (
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// loopLoad is a profile on two networks that differ only in the event loop.
type loopLoad struct{ title, profile, with, without string }

var (
	waitingLoad = loopLoad{"256 waiting clients", "one-in-flight", setting.NetGnet, setting.NetTCP}
	deepLoad    = loopLoad{"4,096 writes in flight", "durable", setting.NetGnet, setting.NetTCP}
	loopLoads   = []loopLoad{
		waitingLoad,
		{"the same with TLS", "one-in-flight", setting.NetGnetTLS, setting.NetTLS},
		{"as a service, with sessions and TLS", "service", setting.NetGnetTLS, setting.NetTLS},
		deepLoad,
		{"20,000 write/s, simulated zones", "three-zones", setting.NetGnet, setting.NetTCP},
	}
)

func (l loopLoad) relative(d *data, figure string) string {
	return d.spread(eventLoops, label(l.profile, l.with), label(l.profile, l.without), figure)
}

func loopsTable(d *data) string {
	t := newTable("one loop, relative to goroutines", "write/s", "p99", "CPU time per write")
	for _, load := range loopLoads {
		t.row(load.title, load.relative(d, rate), load.relative(d, p99), load.relative(d, cpu))
	}
	return t.String()
}

// loopsSummary is gnet's cell in the table of components.
func loopsSummary(d *data) string {
	if d.awaits(eventLoops, label(deepLoad.profile, deepLoad.with)) {
		return awaited
	}
	return fmt.Sprintf("%s with a process per node; with %s, %s at %s times the p99",
		deepLoad.relative(d, rate), waitingLoad.title, waitingLoad.relative(d, rate), waitingLoad.relative(d, p99))
}

// deployed compares both network layers with raft-rs.
func deployed(d *data) string {
	t := newTable(relativeToRust+", 256 waiting clients", "write/s", "p99", "CPU time per write")
	for _, row := range [][2]string{{"goroutines", millrace}, {"one loop", withLoops}} {
		across(t, row[0], []string{rate, p99, cpu}, func(figure string) string {
			return d.spread("deployed", label(row[1], 256), label(rust, 256), figure)
		})
	}
	return t.String()
}
