package main

import "time"

// losses has the loads on which raft-rs beats Millrace.
func losses(d *data) string {
	t := newTable(relativeToRust, "write/s", "p99", "CPU time per write")
	row := func(title, set string, load ...any) {
		cells := []string{title}
		for _, figure := range []string{rate, p99, cpu} {
			ratios := d.ratios(set, label(millrace, label(load...)), label(rust, label(load...)), figure)
			if len(ratios.values) == 0 {
				cells = append(cells, notMeasured)
			} else {
				cells = append(cells, ratios.format(twoDecimals))
			}
		}
		t.row(cells...)
	}
	row("1 client", "libraries", 1)
	row("256 clients", "libraries", 256)
	row("a process per node, 256 clients", "deployed", 256)
	row("fast disks (tmpfs), 1 client", "fast-disk", 1)
	row("64 KiB writes, 64 clients", "large-writes", 64)
	row("in memory, 1 client", "memory", false, 1)
	row("simulated zones, 2,000 write/s", "fixed-rates", 2000)
	row("simulated cloud disks, 256 clients", "slow-syncs", time.Millisecond)
	row("simulated cloud disks, 2,000 write/s", independent, 2000)
	row("simulated cloud disks, 20,000 write/s", independent, 20_000)
	return t.String()
}
