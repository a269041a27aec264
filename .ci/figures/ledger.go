package main

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// The ledger's set interleaves the example's own command with the load of a row of million.
const (
	ledger        = "ledger"
	ledgerCommand = "go run -C examples/ledger . demo"
	ledgerBase    = "16-byte writes"
)

var ledgerBatches = []int{1, 64, 1024}

func ledgerCalls() []call {
	calls := []call{{ledgerBase, "run durable --clients 64 --inflight 1 --batch 256 --payload 16 --duration 1500ms --warmup 2s"}}
	for _, batch := range ledgerBatches {
		calls = append(calls, call{label(batch), label(ledgerCommand, "--batch", batch, "--duration 1500ms --warmup 500ms")})
	}
	return calls
}

func isLedger(command string) bool { return strings.HasPrefix(command, ledgerCommand) }

// runLedger returns one result. The command fails if its audit does.
func runLedger(command string) ([]result.Result, error) {
	words := append(strings.Fields(command), "--hgrm", os.DevNull)
	program := exec.Command(words[0], words[1:]...)
	program.Env = append(os.Environ(), "GOGC=100")
	before := result.ReadMachineTime(0)
	said, err := program.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", command, err, said)
	}
	r, err := readLedger(string(said), totalLine)
	used := program.ProcessState.UserTime() + program.ProcessState.SystemTime()
	r.Machine.Cores = runtime.NumCPU()
	r.Disturbance = result.ReadMachineTime(0).Since(before, used.Seconds(), r.Machine.Cores)
	results := []result.Result{r}
	result.FindDisturbed(results)
	return results, err
}

// The demo has a line of figures for its waiting clients, and one for its caller at a fixed rate.
const totalLine, fixedRateLine = "total: ", "fixed rate: "

// readLedger returns the figures in the line that begins so.
func readLedger(output, line string) (r result.Result, err error) {
	_, figures, _ := strings.Cut(output, line)
	var median, tail float64
	if _, err := fmt.Sscanf(figures, "%f transfers/s, p50 %f ms, p99 %f ms", &r.PutPerS, &median, &tail); err != nil {
		return r, fmt.Errorf("the ledger printed no line %q: %w: %s", line, err, output)
	}
	r.Latency.P50, r.Latency.P99 = math.Round(1e3*median), math.Round(1e3*tail)
	return r, nil
}

func ledgerTable(d *data) string {
	t := newTable("transfers in a request", "per second", "p50", "p99", "relative to the last row")
	row := func(title, own, relative string) {
		t.row(title, d.count(ledger, own), d.time(ledger, own, p50), d.time(ledger, own, p99), relative)
	}
	for _, batch := range ledgerBatches {
		ratios := d.ratios(ledger, label(batch), ledgerBase, rate)
		row(setting.Count(float64(batch)), label(batch), ratios.format(func(v float64) string { return fmt.Sprintf("%#.2g", v) }))
	}
	row("`million`'s batches of 16-byte writes", ledgerBase, "1")
	return t.String()
}
