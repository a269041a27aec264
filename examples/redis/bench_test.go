package main

import (
	"encoding/csv"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/loopback"
)

// loads are what BenchmarkAgainstRedis measures: arguments of redis-benchmark.
var loads = []struct{ name, options string }{
	{"1 client", "-c 1 -n 2000"},
	{"50 clients", "-c 50 -n 20000"},
	{"500 clients", "-c 500 -n 50000"},
	{"50 clients, pipelines of 16", "-c 50 -P 16 -n 200000"},
}

// BenchmarkAgainstRedis compares this program, three nodes with a log each, with one redis-server
// that syncs its log before each answer. The servers take turns, so that all have the same of what
// else the machine does. It prints the median, the least and the most of six rounds, after one to
// warm up:
//
//	go test -run '^$' -bench AgainstRedis -benchtime 6x
//
// Set TMPDIR to a directory on the disk that you want to measure.
func BenchmarkAgainstRedis(b *testing.B) {
	if _, err := exec.LookPath("redis-benchmark"); err != nil {
		b.Skip("no redis-benchmark: install redis-tools")
	}
	address := loopback.Address(b)
	host, port, _ := net.SplitHostPort(address)
	startRedis(b, "--bind", host, "--port", port, "--appendonly", "yes", "--appendfsync", "always")
	servers := []struct{ name, address string }{{"redis-server", address}, {"three nodes", startProcesses(b, 3, 0)[0].address}}
	for _, s := range servers {
		for answer := ""; answer != "+OK"; { // once there is a leader
			answer, _ = askOnce(s.address, "set a x")
		}
	}

	rates := map[string][]float64{}
	for round := range b.N {
		for _, load := range loads {
			for i := range servers {
				s := servers[(i+round)%len(servers)]
				for command, rate := range measure(b, s.address, load.options) {
					row := load.name + " | " + command + " | " + s.name
					rates[row] = append(rates[row], rate)
				}
			}
		}
	}
	table := fmt.Sprintf("\nrounds: %d\n\n| clients | command |", b.N)
	for _, s := range servers {
		table += " " + s.name + " |"
	}
	table += "\n|---|---|" + strings.Repeat("--:|", len(servers)) + "\n"
	for _, load := range loads {
		for _, command := range []string{"SET", "GET", "INCR"} {
			table += fmt.Sprintf("| %s | %s |", load.name, command)
			for _, s := range servers {
				all := rates[load.name+" | "+command+" | "+s.name]
				slices.Sort(all)
				table += fmt.Sprintf(" %.0f (%.0f-%.0f) |", (all[(len(all)-1)/2]+all[len(all)/2])/2, all[0], all[len(all)-1])
			}
			table += "\n"
		}
	}
	fmt.Println(table) // b.Log shows only ten lines
}

// measure runs redis-benchmark and returns operations per second.
func measure(b *testing.B, address, options string) map[string]float64 {
	b.Helper()
	host, port, _ := net.SplitHostPort(address)
	args := append([]string{"-h", host, "-p", port, "--csv", "-t", "set,get,incr", "-r", "100000", "-d", "100"}, strings.Fields(options)...)
	out, err := exec.CommandContext(b.Context(), "redis-benchmark", args...).Output()
	if err != nil {
		b.Fatalf("redis-benchmark %v: %v\n%s", args, err, out)
	}
	records, err := csv.NewReader(strings.NewReader(string(out))).ReadAll()
	if err != nil || len(records) != 4 {
		b.Fatalf("redis-benchmark %v: %v, want 3 records after the header\n%s", args, err, out)
	}
	rates := map[string]float64{}
	for _, record := range records[1:] {
		if rates[record[0]], err = strconv.ParseFloat(record[1], 64); err != nil {
			b.Fatal(err)
		}
	}
	return rates
}
